# CoreDNS, a Service without a selector that has a manually managed EndpointSlice, and an ExternalName Service.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/names.yaml
apiVersion: v1
kind: ConfigMap
metadata: { name: coredns }
data:
  Corefile: |
    .:53 {
        errors
        health { lameduck 5s }
        forward . /etc/resolv.conf
        cache 30
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: coredns, labels: { k8s-app: coredns } }
spec:
  replicas: 2
  strategy: { rollingUpdate: { maxUnavailable: 1 } }
  selector: { matchLabels: { k8s-app: coredns } }
  template:
    metadata: { labels: { k8s-app: coredns } }
    spec:
      containers:
        - name: coredns
          image: coredns/coredns:1.13.1
          args: [-conf, /etc/coredns/Corefile]
          ports: [{ containerPort: 53, name: dns, protocol: UDP }, { containerPort: 53, name: dns-tcp, protocol: TCP }]
          readinessProbe: { httpGet: { path: /ready, port: 8181, scheme: HTTP } }
          volumeMounts: [{ name: config, mountPath: /etc/coredns, readOnly: true }]
      dnsPolicy: Default
      volumes: [{ name: config, configMap: { name: coredns, items: [{ key: Corefile, path: Corefile }] } }]
---
apiVersion: v1
kind: Service
metadata: { name: outside }
spec: { ports: [{ name: postgres, port: 5432, targetPort: 5432 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  { name: outside-1, labels: { kubernetes.io/service-name: outside, endpointslice.kubernetes.io/managed-by: hand } }
addressType: IPv4
ports: [{ name: postgres, port: 5432, protocol: TCP }]
endpoints: [{ addresses: [192.0.2.77], conditions: { ready: true } }]
---
apiVersion: v1
kind: Service
metadata: { name: archive }
spec: { type: ExternalName, externalName: archive.example.org }
