#!/bin/bash
# make-data.sh VERSION [PART…]: records a release of scripts/releases.ts for the tests in this directory. Default: all parts but zeros.
#   interface  VERSION-interface.json  the package's exports, and its commands, flags, routes and startCluster() API
#   data       VERSION.tar.gz          the data directory of a used cluster: a snapshot of the store and the log after it
#   backup     VERSION-backup.tar.gz   a full backup of a cluster that encrypts its Secrets
#   volume     VERSION-volume.tar.gz   a data directory with a PersistentVolume that a pod has written to
#   groups     VERSION-groups.tar.gz   a dual-stack cluster with a node group and allocated devices, and the list of its allocations
#   zeros      VERSION-zeros.tar.gz    for a release that stores zero values: the workloads of zero-values.yaml and their pods' UIDs
# It needs kubectl, etcdctl, ip and user namespaces.
set -euo pipefail
version=$1
shift
[ $# -gt 0 ] || set -- interface data backup volume groups
dir=$(cd "$(dirname "$0")" && pwd)

if [ -z "${RELEASE_CHECKOUT:-}" ]; then
  RELEASE_CHECKOUT=$(mktemp -d)
  export RELEASE_CHECKOUT
  trap 'rm -rf "$RELEASE_CHECKOUT"' EXIT
  git -C "$dir/../.." archive "$(grep -F "version: '$version'" "$dir/../../scripts/releases.ts" | grep -oE '[0-9a-f]{40}')" | tar -x -C "$RELEASE_CHECKOUT"
  cd "$RELEASE_CHECKOUT"
  npm ci --ignore-scripts --no-audit --no-fund
  # Releases up to 0.2.0 have Node as a dependency. Later ones download it if this one cannot run the sources.
  PATH=$PWD/node_modules/.bin:$PWD/.cache/node-24/bin:$PATH
  NARU_FROM_SOURCE=1 node scripts/bootstrap.mjs packages/naru/src/main.ts --help > /dev/null
  hash -r
  # The namespaces keep this machine's name, ID, addresses and paths out of the data, and end the clusters with the script.
  unshare --map-root-user --uts --net --pid --fork --mount-proc "$dir/make-data.sh" "$version" "$@"
  ls -l "$dir/$version"*
  exit
fi

hostname compat
ip link set lo up
mount -t tmpfs tmpfs /mnt
printf '%032d\n' 1 > /mnt/machine-id
for file in /etc/machine-id /proc/sys/kernel/random/boot_id; do
  [ ! -e $file ] || mount --bind /mnt/machine-id $file
done

naru() { node packages/naru/src/main.ts "$@" --data-dir="$data"; }
up() { naru up --detach --kv=1 --apiservers=1 --nodes=1 --port-base=27300 "$@"; }
kubectl() { command kubectl --kubeconfig="$data/admin.kubeconfig" --cache-dir=/mnt/kubectl "$@"; }
pack() { tar -czf "$dir/$version$1.tar.gz" --owner=0 --group=0 -C "$data" cluster.json kv-1 "${@:2}"; }

apply_objects() {
  # The first attempt fails, because the last object's kind is not served yet.
  kubectl apply -f "$dir/objects.yaml" || true
  kubectl wait --for=condition=Established crd/ferries.example.com
  kubectl apply -f "$dir/objects.yaml"
  kubectl rollout status deployment/web
}

record_interface() {
  node "$dir/public-interface.ts" "$PWD" | node_modules/.bin/oxfmt --stdin-filepath=interface.json > "$dir/$version-interface.json"
}

record_data() {
  up --runtime=hollow
  apply_objects
  naru down
  # With a low count of entries the store writes a snapshot at once.
  local pki=$data/pki/etcd url=https://127.0.0.1:27310
  node packages/kv-raft/src/main.ts --name=kv-1 --data-dir="$data/kv-1" --snapshot-count=20 \
    --listen-client-urls=$url --advertise-client-urls=$url \
    --listen-peer-urls=https://127.0.0.1:27311 --initial-advertise-peer-urls=https://127.0.0.1:27311 \
    --initial-cluster=kv-1=https://127.0.0.1:27311 \
    --cert-file="$pki/kv-1.crt" --key-file="$pki/kv-1.key" --client-cert-auth --trusted-ca-file="$pki/ca.crt" \
    --peer-cert-file="$pki/kv-1.crt" --peer-key-file="$pki/kv-1.key" --peer-client-cert-auth --peer-trusted-ca-file="$pki/ca.crt" &
  local store=$!
  for i in $(seq 50); do
    ETCDCTL_API=3 etcdctl --endpoints=$url --cacert="$pki/ca.crt" --cert="$data/pki/apiserver-etcd-client.crt" \
      --key="$data/pki/apiserver-etcd-client.key" put compat/$((i % 10)) "$i" > /dev/null || sleep 0.2
  done
  kill $store
  wait $store || true
  # Certificates expire, so they are left out, and naru issues new ones.
  pack ''
}

record_backup() {
  cat > /mnt/encryption.yaml << END
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources: [{ resources: [secrets], providers: [{ aesgcm: { keys: [{ name: one, secret: '$(head -c 32 /dev/urandom | base64)' }] } }] }]
END
  up --runtime=hollow --extra-config=apiserver.encryption-provider-config=/mnt/encryption.yaml
  apply_objects
  naru backup - --full | gzip -9 > "$dir/$version-backup.tar.gz"
  naru down
}

record_volume() {
  up --runtime=process
  kubectl apply -f "$dir/volume-writer.yaml"
  kubectl wait --for=jsonpath='{.status.phase}'=Succeeded pod/writer --timeout=60s
  naru down
  pack -volume node-1/local-volumes
}

record_groups() {
  up --runtime=hollow --ip-family=dual --node-group=count=2,name=edge,zone=north,taint=edge=true:NoSchedule
  kubectl apply -f "$dir/../../examples/gpus.yaml"
  kubectl expose deployment/trainer --port=80 --overrides='{"spec":{"ipFamilyPolicy":"RequireDualStack"}}'
  kubectl wait --for=jsonpath='{.status.availableReplicas}'=2 deployment/trainer --timeout=60s
  kubectl get nodes,services,resourceclaims,pods --output=custom-columns-file="$dir/allocation-columns.txt" > "$data/allocations"
  naru down
  pack -groups allocations
}

record_zeros() {
  up --runtime=hollow
  kubectl apply -f "$dir/zero-values.yaml"
  kubectl rollout status deployment/zero-twice
  # Releases that store zeros roll this out, so two ReplicaSets differ in nothing else.
  kubectl patch deployment/zero-twice --patch='{"spec":{"template":{"spec":{"hostIPC":false}}}}'
  for each in deployment/zero-{deployment,twice} statefulset/zero-set daemonset/zero-daemon; do kubectl rollout status "$each"; done
  while kubectl get pods | grep -q Terminating; do sleep 1; done
  kubectl get pods --output=jsonpath='{.items[*].metadata.uid}' > "$data/pod-uids"
  naru down
  pack -zeros pod-uids
}

for part in "$@"; do
  data=/mnt/naru-$part
  "record_$part"
done
