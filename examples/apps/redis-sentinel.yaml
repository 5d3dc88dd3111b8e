# Three Redis pods that start in parallel. In each, Redis and Sentinel share a volume.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/redis-sentinel.yaml
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  clusterIP: None
  selector:
    app: redis
  ports:
    - name: redis
      port: 6379
    - name: sentinel
      port: 26379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
spec:
  podManagementPolicy: Parallel
  serviceName: redis
  replicas: 3
  selector:
    matchLabels:
      app: redis
  template:
    metadata:
      labels:
        app: redis
    spec:
      initContainers:
        - name: config
          image: redis:8
          command:
            - sh
            - -ec
            - |
              echo "port 6379" > /etc/redis/redis.conf
              [ "$(POD_NAME)" = redis-0 ] || echo "replicaof redis-0.redis 6379" >> /etc/redis/redis.conf
              echo "sentinel monitor main redis-0.redis 6379 2" > /etc/redis/sentinel.conf
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          volumeMounts:
            - name: config
              mountPath: /etc/redis
      containers:
        - name: redis
          image: redis:8
          args: [/etc/redis/redis.conf]
          ports:
            - name: redis
              containerPort: 6379
          livenessProbe:
            tcpSocket:
              port: redis
          volumeMounts:
            - name: config
              mountPath: /etc/redis
            - name: data
              mountPath: /data
        - name: sentinel
          image: redis:8
          command: [redis-sentinel, /etc/redis/sentinel.conf]
          ports:
            - name: sentinel
              containerPort: 26379
          volumeMounts:
            - name: config
              mountPath: /etc/redis
      volumes:
        - name: config
          emptyDir: {}
        - name: data
          emptyDir:
            sizeLimit: 512Mi
