# Grafana, provisioned from files: several ConfigMaps are projected into one directory, and one of them is optional.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: grafana-datasources
data:
  datasources.yaml: |
    apiVersion: 1
    datasources:
      - name: Prometheus
        type: prometheus
        url: http://prometheus:9090
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: grafana-dashboards
binaryData:
  logo.png: iVBORw0KGgo=
data:
  ferries.json: '{"title": "Ferries", "panels": []}'
---
apiVersion: v1
kind: Secret
metadata:
  name: grafana
stringData: { admin-user: admin, admin-password: 'p: "a#b" ü' }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: grafana
spec:
  replicas: 1
  selector: { matchLabels: { app: grafana } }
  template:
    metadata: { labels: { app: grafana } }
    spec:
      securityContext: { runAsUser: 472, runAsGroup: 0, supplementalGroups: [0] }
      containers:
        - name: grafana
          image: grafana/grafana:12.1.0
          envFrom:
            - prefix: GF_SECURITY_
              secretRef: { name: grafana }
            - configMapRef: { name: grafana-extra, optional: true }
          ports: [{ containerPort: 3000, name: http-grafana, protocol: TCP }]
          readinessProbe:
            failureThreshold: 3
            httpGet: { path: /robots.txt, port: 3000, scheme: HTTP }
            initialDelaySeconds: 1
            periodSeconds: 30
            successThreshold: 1
            timeoutSeconds: 2
          volumeMounts:
            - { mountPath: /etc/grafana/provisioning, name: provisioning }
            - { mountPath: /var/lib/grafana, name: storage }
      volumes:
        - name: storage
          emptyDir: {}
        - name: provisioning
          projected:
            defaultMode: 420
            sources:
              - configMap: { name: grafana-datasources, items: [{ key: datasources.yaml, path: datasources/all.yaml }] }
              - configMap: { name: grafana-dashboards }
              - configMap: { name: grafana-alerts, optional: true }
              - downwardAPI: { items: [{ path: labels, fieldRef: { fieldPath: metadata.labels } }] }
---
apiVersion: v1
kind: Service
metadata: { name: grafana }
spec:
  ports: [{ port: 3000, protocol: TCP, targetPort: http-grafana }]
  selector: { app: grafana }
  sessionAffinity: ClientIP
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 3600 } }
