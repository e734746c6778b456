# The workers of one pool, here those of examples/rooms, and a proxy in front of them. The servers are
# those of kubernetes.yaml. Set the images to yours, and create the pool first:
#
#   kubectl exec holdfast-0 -- holdfast pool create rooms --on-demand
#
# If the servers have TLS and tokens, drop the lines marked "insecure" and enable those marked "secure". The
# commands are in kubernetes-secure.sh.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rooms
spec:
  replicas: 4
  # An old worker stops only when a new one has been ready for this long. Choose more than your service needs
  # to show a failure, and than handover_timeout less the 20 s after which a worker without chains is ready.
  minReadySeconds: 20
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  selector:
    matchLabels: {app: rooms}
  template:
    metadata:
      labels: {app: rooms}
    spec:
      # At SIGTERM a worker hands its chains over. Allow handover_timeout (30 s), and 15 s for the servers.
      # A worker in Go takes only 5 s, unless its pool sets that time or it has Config.LongStop.
      terminationGracePeriodSeconds: 45
      enableServiceLinks: false # they would set variables that begin with HOLDFAST_
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: rooms
          image: rooms:latest
          # The proxy needs this pod, not a Service. "holdfast run" has --admin, too.
          args: [-pool, rooms, -admin, ":9100", -listen, "[$(POD_IP)]:8080"]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: HOLDFAST_ADDR
              value: holdfast-0.holdfast:7401,holdfast-1.holdfast:7401,holdfast-2.holdfast:7401 # insecure
              #secure value: "https://holdfast-0.holdfast:7401,https://holdfast-1.holdfast:7401,\
              #secure   https://holdfast-2.holdfast:7401"
            #secure - {name: HOLDFAST_CACERT, value: /etc/holdfast/ca.pem}
            - name: HOLDFAST_TOKEN
              valueFrom: {secretKeyRef: {name: rooms-worker, key: token, optional: true}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 9100} # also /metrics
          resources:
            requests: {cpu: 100m, memory: 64Mi} # a starved worker loses its lease
            limits: {memory: 256Mi}
          readinessProbe: # it fails for a bad release, which stops the rollout
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            failureThreshold: 1
          livenessProbe: # it does not depend on the servers
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          #secure volumeMounts: [{name: secret, mountPath: /etc/holdfast, readOnly: true}]
      #secure volumes: [{name: secret, secret: {secretName: rooms-worker}}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rooms-proxy
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: rooms-proxy}
  template:
    metadata:
      labels: {app: rooms-proxy}
    spec:
      terminationGracePeriodSeconds: 45 # preStop, and then --wait (30 s) for requests under way
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: proxy
          image: holdfast:latest
          args: [proxy, --pool, rooms, --key, "path:2", --admin, ":9100", --listen, ":8080"]
          env:
            - name: HOLDFAST_ADDR
              value: holdfast-0.holdfast:7401,holdfast-1.holdfast:7401,holdfast-2.holdfast:7401 # insecure
              #secure value: "https://holdfast-0.holdfast:7401,https://holdfast-1.holdfast:7401,\
              #secure   https://holdfast-2.holdfast:7401"
            #secure - {name: HOLDFAST_CACERT, value: /etc/holdfast/ca.pem}
            - name: HOLDFAST_TOKEN
              valueFrom: {secretKeyRef: {name: rooms-worker, key: token, optional: true}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 9100} # also /metrics
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 768Mi} # twice --memory, and room for websockets
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]} # until the Service sends no more connections here
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          #secure volumeMounts: [{name: secret, mountPath: /etc/holdfast, readOnly: true}]
      #secure volumes: [{name: secret, secret: {secretName: rooms-worker}}]
---
apiVersion: v1
kind: Service
metadata:
  name: rooms
spec:
  selector: {app: rooms-proxy}
  ports:
    - {name: http, port: 80, targetPort: http}
