# Creates a new cluster on Kubernetes, with TLS and access tokens. Set the images in kubernetes.yaml
# and workers.yaml, and then run this in the root of the clone: sh -e deploy/kubernetes-secure.sh
#
# The script stores the keys in two Secrets, and enables the lines marked "secure" in the manifests.
# If you have no workers, delete the last three commands.

token() { # prints a new token, and adds its hash to the servers' file
    holdfast token new "$@" 2>&1 >>secrets/servers/tokens.yaml | sed -n 's/^HOLDFAST_TOKEN=//p'
}
secure() { sed '/# insecure$/d; s/#secure //' "$1"; }

holdfast tls init --dir tls --nodes holdfast-0,holdfast-1,holdfast-2 \
    --host holdfast-0.holdfast,holdfast-1.holdfast,holdfast-2.holdfast
mkdir -m 700 secrets secrets/servers secrets/workers
cp tls/* secrets/servers && rm secrets/servers/ca-key.pem
cp tls/ca.pem secrets/workers
token --name admin --role admin >secrets/admin
printf %s "$(token --name pods --role operate)" >secrets/servers/token
printf %s "$(token --name rooms --role worker --pool rooms)" >secrets/workers/token

kubectl create secret generic holdfast --from-file=secrets/servers
secure deploy/kubernetes.yaml | kubectl apply -f -
kubectl rollout status statefulset/holdfast

kubectl exec holdfast-0 -- holdfast pool create rooms --on-demand
kubectl create secret generic rooms-worker --from-file=secrets/workers
secure deploy/workers.yaml | kubectl apply -f -
