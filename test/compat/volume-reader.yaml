apiVersion: v1
kind: Pod
metadata: { name: reader }
spec:
  restartPolicy: Never
  volumes: [{ name: notes, persistentVolumeClaim: { claimName: notes } }]
  containers:
    - name: reader
      image: host
      command: [cat, notes/note]
      volumeMounts: [{ name: notes, mountPath: /notes }]
