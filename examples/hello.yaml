# A web server in three copies, and one address for them: on every node's port 30080, and on ports 80 and 8080 of a cluster IP.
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
          # Every node has it: answers with its pod's name, node and version (the tag).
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
            # Until every node's proxy has heard that this pod is leaving.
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
