# A PersistentVolumeClaim whose data outlives its pods. Each pod appends a line to a file and prints the file.
#
#   kubectl apply -f examples/volume.yaml
#   kubectl rollout status deployment/logbook
#   kubectl delete pod -l app=logbook
#   kubectl rollout status deployment/logbook
#   kubectl logs deployment/logbook    # one line per pod
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: logbook
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Mi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: logbook
spec:
  # Stop the old pod before the new one starts, so that only one writes to the volume.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: logbook
  template:
    metadata:
      labels:
        app: logbook
    spec:
      containers:
        - name: logbook
          image: naru.dev/hello:1
          env:
            # When it starts, the built-in web server appends its pod's name to this file.
            - name: LOGBOOK
              value: /data/log
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: logbook
