#!/bin/bash
# make-data.sh COMMIT: records a release for the tests in this folder.
#   COMMIT-interface.json  its exports and flags
#   COMMIT.tar.gz          the data directory of a used cluster: a snapshot of the store and the log after it
#   COMMIT-volume.tar.gz   a data directory with a PersistentVolume that a pod has written to
#   COMMIT-zeros.tar.gz    a data directory with the workloads of zero-values.yaml, and the UIDs of their pods
set -euo pipefail
commit=$1
folder=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
# A PersistentVolume stores an absolute path: this one must not exist when compat.test.ts runs.
volume_data=/tmp/naru-compat-$commit
mkdir "$volume_data"
trap 'rm -rf "$work" "$volume_data"' EXIT
git -C "$folder/../.." archive "$commit" | tar -x -C "$work"
cd "$work"
npm ci --ignore-scripts --no-audit --no-fund
PATH=$work/node_modules/node-linux-$(node -p process.arch)/bin:$PATH
node scripts/generate.ts
node "$folder/public-interface.ts" "$work" > "$folder/$commit-interface.json"
data=$work/data
naru() { node packages/naru/src/main.ts "$@" --data-dir="$data"; }
naru up --detach --kv=1 --apiservers=1 --nodes=1 --runtime=hollow --port-base=27300
kubectl() { command kubectl --kubeconfig="$data/admin.kubeconfig" "$@"; }
# The last object's kind is not there yet.
kubectl apply -f "$folder/objects.yaml" || true
kubectl wait --for=condition=Established crd/ferries.example.com
kubectl apply -f "$folder/objects.yaml"
kubectl rollout status deployment/web
naru down
# With a low count of entries the store writes a snapshot at once.
pki=$data/pki/etcd
url=https://127.0.0.1:27310
node packages/kv-raft/src/main.ts --name=kv-1 --data-dir="$data/kv-1" --snapshot-count=20 \
  --listen-client-urls=$url --advertise-client-urls=$url \
  --listen-peer-urls=https://127.0.0.1:27311 --initial-advertise-peer-urls=https://127.0.0.1:27311 \
  --initial-cluster=kv-1=https://127.0.0.1:27311 \
  --cert-file="$pki/kv-1.crt" --key-file="$pki/kv-1.key" --client-cert-auth --trusted-ca-file="$pki/ca.crt" \
  --peer-cert-file="$pki/kv-1.crt" --peer-key-file="$pki/kv-1.key" --peer-client-cert-auth --peer-trusted-ca-file="$pki/ca.crt" &
store=$!
for i in $(seq 50); do
  ETCDCTL_API=3 etcdctl --endpoints=$url --cacert="$pki/ca.crt" --cert="$data/pki/apiserver-etcd-client.crt" \
    --key="$data/pki/apiserver-etcd-client.key" put compat/$((i % 10)) "$i" > /dev/null || sleep 0.2
done
kill $store
wait $store || true
# Certificates end, and are made anew.
tar -czf "$folder/$commit.tar.gz" -C "$data" cluster.json kv-1

data=$volume_data
naru up --detach --kv=1 --apiservers=1 --nodes=1 --runtime=process --port-base=27300
kubectl apply -f "$folder/volume-writer.yaml"
kubectl wait --for=jsonpath='{.status.phase}'=Succeeded pod/writer --timeout=60s
naru down
tar -czf "$folder/$commit-volume.tar.gz" --owner=0 --group=0 -C "$data" cluster.json kv-1 node-1/local-volumes

data=$work/zeros
naru up --detach --kv=1 --apiservers=1 --nodes=1 --runtime=hollow --port-base=27300
kubectl apply -f "$folder/zero-values.yaml"
kubectl rollout status deployment/zero-twice
# Releases that store zeros roll this out, so two ReplicaSets differ in nothing else.
kubectl patch deployment/zero-twice --patch='{"spec":{"template":{"spec":{"hostIPC":false}}}}'
for each in deployment/zero-{deployment,twice} statefulset/zero-set daemonset/zero-daemon; do kubectl rollout status "$each"; done
while kubectl get pods | grep -q Terminating; do sleep 1; done
kubectl get pods --output=jsonpath='{.items[*].metadata.uid}' > "$data/pod-uids"
naru down
tar -czf "$folder/$commit-zeros.tar.gz" --owner=0 --group=0 -C "$data" cluster.json kv-1 pod-uids
ls -l "$folder/$commit"*
