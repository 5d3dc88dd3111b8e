# A MongoDB replica set as a StatefulSet, and a Job that initiates it once the members are running.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/mongodb.yaml
apiVersion: v1
kind: Service
metadata:
  name: mongo
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    role: mongo
  ports:
    - port: 27017
      appProtocol: mongo
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mongo
spec:
  serviceName: mongo
  replicas: 3
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      role: mongo
  template:
    metadata:
      labels:
        role: mongo
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: mongo
          image: mongo:8.0
          command: [mongod, --replSet, rs0, --bind_ip_all]
          ports:
            - containerPort: 27017
          startupProbe:
            exec:
              command: [mongosh, --quiet, --eval, db.adminCommand('ping')]
            failureThreshold: 20
          volumeMounts:
            - name: data
              mountPath: /data/db
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          role: mongo
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 0.5Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: mongo-initiate
spec:
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 600
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: initiate
          image: mongo:8.0
          command:
            - bash
            - -ec
            - |
              members=''
              for i in 0 1 2; do
                members+="{_id: $i, host: 'mongo-$i.mongo:27017'},"
              done
              mongosh --host mongo-0.mongo --eval "rs.initiate({_id: 'rs0', members: [$members]})"
