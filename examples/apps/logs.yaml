# Log collection: a Fluent Bit DaemonSet with a PriorityClass, and Loki as a StatefulSet.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/logs.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: { name: log-collector }
value: 900000
description: Collectors go before ordinary pods.
---
apiVersion: v1
kind: ConfigMap
metadata: { name: collector }
data:
  collector.conf: |
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        Parser cri
    [OUTPUT]
        Name loki
        Host loki
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: collector }
spec:
  minReadySeconds: 1
  selector: { matchLabels: { app: collector } }
  updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  template:
    metadata: { labels: { app: collector } }
    spec:
      priorityClassName: log-collector
      tolerations:
        - { key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule }
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 600 }
      containers:
        - name: fluent-bit
          image: fluent/fluent-bit:4.0
          env:
            [
              { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } },
              { name: MEMORY, valueFrom: { resourceFieldRef: { resource: limits.memory, divisor: 1Mi } } },
            ]
          resources: { limits: { memory: 100Mi }, requests: { cpu: 20m, memory: 50Mi, ephemeral-storage: 100Mi } }
          volumeMounts:
            - { name: config, mountPath: /fluent-bit/etc/conf.d }
            - { name: logs, mountPath: /var/log, readOnly: true }
            - { name: state, mountPath: /state }
      volumes:
        - { name: config, configMap: { name: collector } }
        - { name: logs, hostPath: { path: /var/log } }
        - { name: state, hostPath: { path: /var/lib/collector, type: DirectoryOrCreate } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: loki }
spec:
  serviceName: loki
  selector: { matchLabels: { app: loki } }
  template:
    metadata: { labels: { app: loki } }
    spec:
      containers:
        - name: loki
          image: grafana/loki:3.5
          args: [-config.file=/etc/loki/local-config.yaml]
          ports: [{ name: http, containerPort: 3100 }]
          readinessProbe: { httpGet: { path: /ready, port: http }, initialDelaySeconds: 1 }
---
apiVersion: v1
kind: Service
metadata: { name: loki }
spec: { selector: { app: loki }, ports: [{ name: http, port: 3100, targetPort: http }] }
