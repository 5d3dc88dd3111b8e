# Two versions of a service, distinguished by labels, each with a service mesh sidecar.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/mesh.yaml
apiVersion: v1
kind: Service
metadata: { name: reviews, labels: { app: reviews } }
spec: { selector: { app: reviews }, ports: [{ name: http, port: 9080 }], trafficDistribution: PreferSameZone }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: reviews-v1, labels: &v1 { app: reviews, version: v1 } }
spec:
  selector: { matchLabels: *v1 }
  template:
    metadata: { labels: *v1, annotations: { sidecar.example.org/status: injected } }
    spec:
      initContainers:
        - name: redirect
          image: mesh.example.org/proxy:1.27
          args: [iptables, -p, '15001', -z, '15006', -u, '1337']
          securityContext:
            { capabilities: { add: [NET_ADMIN, NET_RAW], drop: [ALL] }, runAsUser: 0, runAsNonRoot: false }
        - name: proxy
          image: mesh.example.org/proxy:1.27
          restartPolicy: Always
          args: [proxy, sidecar]
          ports: [{ containerPort: 15090, name: envoy-prom }]
          readinessProbe: { httpGet: { path: /healthz/ready, port: 15021 } }
          startupProbe: { httpGet: { path: /healthz/ready, port: 15021 }, periodSeconds: 1, failureThreshold: 600 }
          lifecycle: { preStop: { exec: { command: [agent, request, --debug-port=15020, POST, drain] } } }
          env:
            - { name: INSTANCE_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: CPU_LIMIT, valueFrom: { resourceFieldRef: { containerName: proxy, resource: limits.cpu } } }
          volumeMounts: [{ name: token, mountPath: /var/run/secrets/tokens }]
      containers:
        - { name: reviews, image: 'books.example.org/reviews:v1', ports: [{ containerPort: 9080 }] }
      volumes:
        [
          {
            name: token,
            projected:
              { sources: [{ serviceAccountToken: { audience: mesh, expirationSeconds: 43200, path: token } }] },
          },
        ]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: reviews-v2 }
spec:
  replicas: 2
  selector: { matchLabels: { app: reviews, version: v2 } }
  template:
    metadata: { labels: { app: reviews, version: v2 } }
    spec:
      initContainers:
        - { name: proxy, image: 'mesh.example.org/proxy:1.27', restartPolicy: Always, args: [proxy, sidecar] }
      containers: [{ name: reviews, image: 'books.example.org/reviews:v2', ports: [{ containerPort: 9080 }] }]
