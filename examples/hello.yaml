# A Deployment of three web servers, and a NodePort Service: port 30080 on every node, ports 80 and 8080 on the cluster IP.
#
#   kubectl apply -f examples/hello.yaml
#   kubectl rollout status deployment/hello
#   curl http://127.0.0.1:30080/
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  labels:
    app: hello
spec:
  replicas: 3
  selector:
    matchLabels:
      app: hello
  template:
    metadata:
      labels:
        app: hello
    spec:
      containers:
        - name: hello
          # Built into every node. It responds with its pod name, node name and version (the tag).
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
            periodSeconds: 1
          lifecycle:
            # Keep serving until every kube-proxy has removed this endpoint.
            preStop:
              sleep:
                seconds: 1
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  type: NodePort
  selector:
    app: hello
  ports:
    - name: http
      port: 80
      targetPort: http
      nodePort: 30080
    # The process runtime can serve port 80 of the cluster IP only as root; this port needs no privileges.
    - name: http-alt
      port: 8080
      targetPort: http
