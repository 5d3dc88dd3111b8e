# A Spark driver that creates its executor pods through the API, with RBAC limited to its namespace.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/data-pipeline.yaml
apiVersion: v1
kind: ServiceAccount
metadata: { name: spark }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: spark-edit }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit }
subjects: [{ kind: ServiceAccount, name: spark }]
---
apiVersion: v1
kind: Service
metadata: { name: spark-driver }
spec:
  clusterIP: None
  selector: { spark-role: driver }
  ports: [{ name: driver, port: 7078 }, { name: blockmanager, port: 7079 }]
---
apiVersion: v1
kind: Pod
metadata:
  name: spark-driver
  labels: { spark-role: driver }
spec:
  serviceAccountName: spark
  restartPolicy: Always
  containers:
    - name: driver
      image: apache/spark:4.0.1
      args:
        [driver, --conf, spark.kubernetes.namespace=$(NAMESPACE), 'local:///opt/spark/examples/src/main/python/pi.py']
      env:
        - { name: NAMESPACE, valueFrom: { fieldRef: { apiVersion: v1, fieldPath: metadata.namespace } } }
        - { name: SPARK_DRIVER_BIND_ADDRESS, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
      resources: { limits: { memory: 1408Mi }, requests: { cpu: '1', memory: 1408Mi } }
