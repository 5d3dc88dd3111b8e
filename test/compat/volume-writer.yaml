apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: notes }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: writer }
spec:
  restartPolicy: Never
  volumes: [{ name: notes, persistentVolumeClaim: { claimName: notes } }]
  containers:
    - name: writer
      image: host
      command: [sh, -c, 'echo written before the upgrade > notes/note']
      volumeMounts: [{ name: notes, mountPath: /notes }]
