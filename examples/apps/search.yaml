# OpenSearch on hostPath PersistentVolumes, with an init container that sets a sysctl, and a dashboard that waits for it.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/search.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: search
spec:
  serviceName: search
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: search }
  template:
    metadata:
      labels: { app: search }
    spec:
      initContainers:
        - name: sysctl
          image: busybox:1.37
          command: ['sysctl', '-w', 'vm.max_map_count=262144']
          securityContext:
            privileged: true
      containers:
        - name: opensearch
          image: opensearchproject/opensearch:3
          env:
            - name: node.name
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: cluster.name, value: ferry }
            - { name: discovery.seed_hosts, value: 'search-0.search,search-1.search,search-2.search' }
            - { name: OPENSEARCH_JAVA_OPTS, value: '-Xms1g -Xmx1g' }
          ports:
            - { containerPort: 9200, name: http }
            - { containerPort: 9300, name: transport }
          startupProbe:
            tcpSocket: { port: transport }
            failureThreshold: 60
          readinessProbe:
            httpGet: { path: '/_cluster/health?local=true', port: http }
          securityContext:
            capabilities: { add: [IPC_LOCK, SYS_RESOURCE] }
          resources:
            requests: { cpu: '1', memory: 2Gi }
            limits: { cpu: '2', memory: 2Gi }
          volumeMounts: [{ name: data, mountPath: /usr/share/opensearch/data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: ''
        resources: { requests: { storage: 30Gi } }
---
apiVersion: v1
kind: Service
metadata: { name: search }
spec:
  clusterIP: None
  selector: { app: search }
  ports: [{ name: http, port: 9200 }, { name: transport, port: 9300 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: dashboard }
spec:
  progressDeadlineSeconds: 900
  selector:
    matchLabels: { app: dashboard }
  template:
    metadata:
      labels: { app: dashboard }
    spec:
      initContainers:
        - name: wait
          image: curlimages/curl:8.15.0
          command: [sh, -c, 'until curl -fsS http://search:9200/; do sleep 2; done']
      containers:
        - name: dashboards
          image: opensearchproject/opensearch-dashboards:3
          ports: [{ containerPort: 5601 }]
          readinessProbe:
            httpGet: { path: /api/status, port: 5601, httpHeaders: [{ name: Accept, value: application/json }] }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: search-disk-0 }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 30Gi }
  hostPath: { path: /var/lib/search-0, type: DirectoryOrCreate }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: search-disk-1 }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 30Gi }
  hostPath: { path: /var/lib/search-1, type: DirectoryOrCreate }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: search-disk-2 }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 30Gi }
  hostPath: { path: /var/lib/search-2, type: DirectoryOrCreate }
