# The dashboard's example: a Deployment, a Service and an Ingress in a namespace of their own.
#
#   kubectl apply -f examples/dashboard.yaml
#   kubectl -n naru-demo rollout status deployment/hello
#   curl -H 'host: hello.localhost' http://127.0.0.1:6448/
apiVersion: v1
kind: Namespace
metadata:
  name: naru-demo
  labels:
    # The dashboard's identity may write here, and must not be able to create privileged pods.
    pod-security.kubernetes.io/enforce: baseline
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  namespace: naru-demo
spec:
  replicas: 3
  # Slows a rollout down enough to watch it.
  minReadySeconds: 1
  selector:
    matchLabels:
      app: hello
  template:
    metadata:
      labels:
        app: hello
    spec:
      automountServiceAccountToken: false
      containers:
        - name: hello
          image: naru.dev/hello:1
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: http
              containerPort: 8080
          readinessProbe:
            httpGet:
              path: /healthz
              port: http
            initialDelaySeconds: 1
            periodSeconds: 1
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
---
apiVersion: v1
kind: Service
metadata:
  name: hello
  namespace: naru-demo
spec:
  selector:
    app: hello
  ports:
    - name: http
      port: 8080
      targetPort: http
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: hello
  namespace: naru-demo
spec:
  rules:
    - host: hello.localhost
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: hello
                port:
                  name: http
