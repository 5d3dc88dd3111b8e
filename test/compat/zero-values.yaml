# Workloads with zero values that charts write and Go's omitempty drops, next to a pointer's zero, which stays.
apiVersion: v1
kind: Pod
metadata: { name: zero-pod }
spec:
  automountServiceAccountToken: false
  containers: [{ name: c, image: 'naru.dev/hello:1', env: [{ name: EXTRA, value: '' }] }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: zero-job }
spec:
  suspend: true
  template:
    spec:
      restartPolicy: Never
      hostPID: false
      containers: [{ name: c, image: 'naru.dev/hello:1', env: [{ name: EXTRA, value: '' }] }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: zero-deployment }
spec:
  selector: { matchLabels: { app: zero-deployment } }
  template:
    metadata: { labels: { app: zero-deployment } }
    spec:
      hostNetwork: false
      # This empty string gets a default.
      containers: [{ name: c, image: 'naru.dev/hello:1', terminationMessagePath: '' }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: zero-twice }
spec:
  paused: false
  selector: { matchLabels: { app: zero-twice } }
  template:
    metadata: { labels: { app: zero-twice } }
    spec:
      containers: [{ name: c, image: 'naru.dev/hello:1' }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: zero-set }
spec:
  minReadySeconds: 0
  selector: { matchLabels: { app: zero-set } }
  template:
    metadata: { labels: { app: zero-set } }
    spec:
      priorityClassName: ''
      containers:
        - name: c
          image: 'naru.dev/hello:1'
          volumeMounts: [{ name: tmp, mountPath: /tmp, readOnly: false, subPath: '' }]
      volumes: [{ name: tmp, emptyDir: { medium: '' } }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: zero-daemon }
spec:
  selector: { matchLabels: { app: zero-daemon } }
  template:
    metadata: { labels: { app: zero-daemon } }
    spec:
      tolerations: [{ key: '', operator: Exists, effect: '' }]
      containers: [{ name: c, image: 'naru.dev/hello:1', tty: false, ports: [{ containerPort: 80, hostPort: 0 }] }]
