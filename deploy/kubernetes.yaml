# Three nodes as a StatefulSet. Set the image to the one that you have built and pushed.
#
# As it is, the ports have neither TLS nor tokens: whoever reaches a pod may do everything. For more
# than a trial, drop the line marked "insecure" and enable those marked "secure". The commands are in
# docs/start/install.md#kubernetes-with-tls-and-tokens.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before they are ready
  selector: {app: holdfast}
  ports:
    - {name: node, port: 7400}
    - {name: gossip, port: 7400, protocol: UDP}
    - {name: http, port: 7401}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  serviceName: holdfast
  replicas: 3
  podManagementPolicy: Parallel # a new cluster starts when all three are up; updates still go one by one
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7401"
        #secure prometheus.io/scheme: https
    spec:
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: holdfast}
      containers:
        - name: holdfast
          image: holdfast:latest
          env:
            - name: HOLDFAST_NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HOLDFAST_ZONE # copies of a chain go to different machines
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: HOLDFAST_LISTEN, value: "0.0.0.0:7400"}
            - {name: HOLDFAST_HTTP, value: "0.0.0.0:7401"}
            - {name: HOLDFAST_ADVERTISE, value: "$(HOLDFAST_NODE_ID).holdfast:7400"}
            - {name: HOLDFAST_HTTP_ADVERTISE, value: "$(HOLDFAST_NODE_ID).holdfast:7401"}
            - {name: HOLDFAST_BOOTSTRAP_EXPECT, value: "3"}
            - {name: HOLDFAST_JOIN, value: "holdfast-0.holdfast:7400,holdfast-1.holdfast:7400,holdfast-2.holdfast:7400"}
            - {name: HOLDFAST_INSECURE, value: "true"} # insecure
            #secure - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/ca.pem}
            #secure - {name: HOLDFAST_TLS_CERT, value: "/etc/holdfast/$(HOLDFAST_NODE_ID).pem"}
            #secure - {name: HOLDFAST_TLS_KEY, value: "/etc/holdfast/$(HOLDFAST_NODE_ID)-key.pem"}
            #secure - {name: HOLDFAST_GOSSIP_KEY_FILE, value: /etc/holdfast/gossip.keys}
            #secure - {name: HOLDFAST_AUTH_FILE, value: /etc/holdfast/tokens.yaml}
            #secure # For commands in the pod. preStop needs the role operate.
            #secure - {name: HOLDFAST_ADDR, value: "https://localhost:7401"}
            #secure - {name: HOLDFAST_CACERT, value: /etc/holdfast/ca.pem}
            #secure - {name: HOLDFAST_TOKEN, valueFrom: {secretKeyRef: {name: holdfast, key: token}}}
          ports:
            - {name: node, containerPort: 7400}
            - {name: gossip, containerPort: 7400, protocol: UDP}
            - {name: http, containerPort: 7401}
          resources:
            # Without requests, a pod is the first to be starved or evicted, which causes elections.
            # The quota of the state follows from the memory limit. A CPU limit would pause the node.
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              #secure scheme: HTTPS
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /livez
              port: http
              #secure scheme: HTTPS
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              exec:
                # Waits until the node may be stopped. Its copies then stay where they are, and
                # other nodes become the owners of its chains. The pod stops after 90 s in any case.
                command:
                  - sh
                  - -c
                  - >-
                    timeout 90 holdfast node maintenance "$HOLDFAST_NODE_ID"
                    --addr "http${HOLDFAST_TLS_CERT:+s}://localhost:7401" --ca "${HOLDFAST_CACERT:-$HOLDFAST_TLS_CA}"
                    --for 15m --wait --reason "the pod stops"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            #secure - {name: secret, mountPath: /etc/holdfast, readOnly: true}
      #secure volumes: [{name: secret, secret: {secretName: holdfast}}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
