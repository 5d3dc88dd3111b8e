# UDP game servers as a StatefulSet: each pod has a DNS name, and one has its own NodePort Service.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/game.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: game }
spec:
  serviceName: game
  podManagementPolicy: Parallel
  ordinals: { start: 1 }
  replicas: 2
  selector: { matchLabels: { app: game } }
  template:
    metadata: { labels: { app: game } }
    spec:
      setHostnameAsFQDN: false
      containers:
        - name: server
          image: games.example.org/regatta:5
          ports:
            [{ name: play, containerPort: 7777, protocol: UDP }, { name: query, containerPort: 27015, protocol: UDP }]
          startupProbe: { tcpSocket: { port: 27020 }, failureThreshold: 100, periodSeconds: 1 }
---
apiVersion: v1
kind: Service
metadata: { name: game }
spec: { clusterIP: None, selector: { app: game }, ports: [{ name: play, port: 7777, protocol: UDP }] }
---
apiVersion: v1
kind: Service
metadata: { name: game-1 }
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: { statefulset.kubernetes.io/pod-name: game-1 }
  ports: [{ name: play, port: 7777, targetPort: play, protocol: UDP }]
