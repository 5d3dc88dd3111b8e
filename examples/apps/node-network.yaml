# A network plugin as a DaemonSet: system pods that tolerate all taints and set up the host in init containers.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/node-network.yaml
apiVersion: v1
kind: ServiceAccount
metadata: { name: network, namespace: kube-system }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: network, namespace: kube-system }
data:
  cni-conf.json: |
    {"cniVersion": "1.0.0", "name": "network", "plugins": [{"type": "bridge"}, {"type": "portmap", "capabilities": {"portMappings": true}}]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: network, namespace: kube-system, labels: { k8s-app: network } }
spec:
  selector: { matchLabels: { k8s-app: network } }
  template:
    metadata: { labels: { k8s-app: network } }
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: system-node-critical
      serviceAccountName: network
      affinity:
        {
          nodeAffinity:
            {
              requiredDuringSchedulingIgnoredDuringExecution:
                {
                  nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/os, operator: In, values: [linux] }] }],
                },
            },
        }
      tolerations:
        [
          { operator: Exists, effect: NoSchedule },
          { operator: Exists, effect: NoExecute },
          { key: CriticalAddonsOnly, operator: Exists },
        ]
      initContainers:
        - {
            name: install-plugin,
            image: 'net.example.org/plugin:v1.8',
            command: [cp, -f, /plugin, /opt/cni/bin/plugin],
            volumeMounts: [{ name: bin, mountPath: /opt/cni/bin }],
          }
        - {
            name: install-conf,
            image: 'net.example.org/agent:v0.27',
            command: [cp, -f, /etc/network/cni-conf.json, /etc/cni/net.d/10-network.conflist],
            volumeMounts: [{ name: conf, mountPath: /etc/cni/net.d }, { name: settings, mountPath: /etc/network }],
          }
      containers:
        - name: agent
          image: net.example.org/agent:v0.27
          securityContext: { privileged: false, capabilities: { add: [NET_ADMIN, NET_RAW] } }
          env: [{ name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
          volumeMounts: [{ name: run, mountPath: /run/network }, { name: lock, mountPath: /run/xtables.lock }]
      volumes:
        - { name: run, hostPath: { path: /run/network, type: DirectoryOrCreate } }
        - { name: bin, hostPath: { path: /opt/cni/bin, type: DirectoryOrCreate } }
        - { name: conf, hostPath: { path: /etc/cni/net.d, type: DirectoryOrCreate } }
        - { name: lock, hostPath: { path: /run/xtables.lock, type: FileOrCreate } }
        - { name: settings, configMap: { name: network } }
