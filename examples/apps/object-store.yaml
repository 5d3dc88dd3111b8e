# MinIO on four servers with one PersistentVolumeClaim each. A PodDisruptionBudget keeps three of them available.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/object-store.yaml
apiVersion: v1
kind: Secret
metadata: { name: minio }
data: { user: bWluaW8=, password: Y2hhbmdlLW1lLW5vdw== }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: minio }
spec:
  serviceName: minio
  replicas: 4
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: minio } }
  template:
    metadata: { labels: { app: minio } }
    spec:
      topologySpreadConstraints:
        - {
            maxSkew: 2,
            topologyKey: kubernetes.io/hostname,
            whenUnsatisfiable: DoNotSchedule,
            labelSelector: { matchLabels: { app: minio } },
            matchLabelKeys: [controller-revision-hash],
          }
      containers:
        - name: minio
          image: quay.io/minio/minio
          args: [server, 'http://minio-{0...3}.minio/data{1...2}', --console-address=:9001]
          env:
            - { name: MINIO_ROOT_USER, valueFrom: { secretKeyRef: { name: minio, key: user } } }
            - { name: MINIO_ROOT_PASSWORD, valueFrom: { secretKeyRef: { name: minio, key: password } } }
          ports: [{ containerPort: 9000 }, { containerPort: 9001 }]
          livenessProbe: { httpGet: { path: /minio/health/live, port: 9000 }, periodSeconds: 20 }
          volumeMounts: [{ name: data1, mountPath: /data1 }, { name: data2, mountPath: /data2 }]
  volumeClaimTemplates:
    - { metadata: { name: data1 }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Ti } } } }
    - { metadata: { name: data2 }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Ti } } } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: minio }
spec: { minAvailable: 75%, selector: { matchLabels: { app: minio } }, unhealthyPodEvictionPolicy: AlwaysAllow }
---
apiVersion: v1
kind: Service
metadata: { name: minio }
spec: { clusterIP: None, selector: { app: minio }, ports: [{ name: s3, port: 9000 }, { name: console, port: 9001 }] }
