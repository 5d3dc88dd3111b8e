# PostgreSQL with a primary and two standbys: a StatefulSet with stable names, one claim per pod and ordered startup.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/postgres.yaml
apiVersion: v1
kind: Service
metadata:
  name: postgres
  labels: { app: postgres }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: postgres }
  ports: [{ name: postgres, port: 5432 }]
---
apiVersion: v1
kind: Service
metadata:
  name: postgres-primary
spec:
  selector: { app: postgres, apps.kubernetes.io/pod-index: '0' }
  ports: [{ name: postgres, port: 5432 }]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: postgres
data:
  start.sh: |
    #!/bin/sh
    # The first pod is the primary; the others copy it and follow.
    set -eu
    if [ "${HOSTNAME##*-}" != 0 ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
      pg_basebackup -h postgres-primary -U postgres -D "$PGDATA" -R -X stream
    fi
    exec docker-entrypoint.sh postgres -c 'hot_standby=on'
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: postgres }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: postgres
spec:
  serviceName: postgres
  replicas: 3
  minReadySeconds: 1
  selector:
    matchLabels: { app: postgres }
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Delete
  template:
    metadata:
      labels: { app: postgres }
    spec:
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: postgres }
      initContainers:
        - name: ownership
          image: busybox:1.37
          command: [sh, -c, chown -R 999:999 /data && chmod 700 /data]
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: postgres
          image: postgres:18
          command: [sh, /scripts/start.sh]
          env:
            - { name: PGDATA, value: /data/pgdata }
            - { name: POSTGRES_HOST_AUTH_METHOD, value: trust }
          ports: [{ name: postgres, containerPort: 5432 }]
          readinessProbe:
            exec: { command: [pg_isready, -U, postgres] }
            periodSeconds: 5
          lifecycle:
            preStop:
              exec: { command: [pg_ctl, stop, -m, fast] }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: scripts, mountPath: /scripts }
            - { name: shm, mountPath: /dev/shm }
      volumes:
        - name: scripts
          configMap: { name: postgres, defaultMode: 0555 }
        - name: shm
          emptyDir: { medium: Memory, sizeLimit: 128Mi }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 5Gi }
