# A CI runner with Docker-in-Docker as a privileged sidecar container, which starts first and stops last.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/ci-runner.yaml
apiVersion: v1
kind: Secret
metadata: { name: runner }
type: kubernetes.io/basic-auth
stringData: { username: runner, password: change-me }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: runner }
spec:
  replicas: 2
  selector: { matchLabels: { app: runner } }
  template:
    metadata: { labels: { app: runner } }
    spec:
      automountServiceAccountToken: false
      hostAliases: [{ ip: 192.0.2.10, hostnames: [git.example.org] }]
      initContainers:
        - name: dind
          image: docker:28-dind
          restartPolicy: Always
          args: [--host=unix:///run/docker/docker.sock]
          securityContext: { privileged: true }
          startupProbe:
            {
              exec: { command: [docker, -H, 'unix:///run/docker/docker.sock', info] },
              periodSeconds: 1,
              failureThreshold: 60,
            }
          volumeMounts: [{ name: socket, mountPath: /run/docker }, { name: layers, mountPath: /var/lib/docker }]
      containers:
        - name: runner
          image: ci.example.org/runner:2.330
          env: [{ name: DOCKER_HOST, value: 'unix:///run/docker/docker.sock' }]
          envFrom: [{ secretRef: { name: runner } }]
          tty: true
          stdin: true
          volumeMounts: [{ name: socket, mountPath: /run/docker }]
      volumes:
        - { name: socket, emptyDir: {} }
        - name: layers
          ephemeral:
            volumeClaimTemplate:
              metadata: { labels: { app: runner } }
              spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }
