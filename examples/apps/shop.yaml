# An online shop of ten microservices that call each other over gRPC.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/shop.yaml
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: frontend
  labels: { app: frontend, part-of: shop }
spec:
  selector:
    matchLabels: { app: frontend }
  template:
    metadata:
      labels: { app: frontend, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/frontend:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 8080 }]
          env:
            - { name: PORT, value: '8080' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe:
            { httpGet: { path: /_healthz, port: 8080, httpHeaders: [{ name: Cookie, value: shop_session-id=x }] } }
          livenessProbe:
            { httpGet: { path: /_healthz, port: 8080, httpHeaders: [{ name: Cookie, value: shop_session-id=x }] } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: frontend, labels: { app: frontend } }
spec:
  type: ClusterIP
  selector: { app: frontend }
  ports: [{ name: http, port: 8080, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cart
  labels: { app: cart, part-of: shop }
spec:
  selector:
    matchLabels: { app: cart }
  template:
    metadata:
      labels: { app: cart, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/cart:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 7070 }]
          env:
            - { name: PORT, value: '7070' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 7070 } }
          livenessProbe: { grpc: { port: 7070 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: cart, labels: { app: cart } }
spec:
  type: ClusterIP
  selector: { app: cart }
  ports: [{ name: grpc, port: 7070, targetPort: 7070 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: catalog
  labels: { app: catalog, part-of: shop }
spec:
  selector:
    matchLabels: { app: catalog }
  template:
    metadata:
      labels: { app: catalog, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/catalog:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 3550 }]
          env:
            - { name: PORT, value: '3550' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 3550 } }
          livenessProbe: { grpc: { port: 3550 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: catalog, labels: { app: catalog } }
spec:
  type: ClusterIP
  selector: { app: catalog }
  ports: [{ name: grpc, port: 3550, targetPort: 3550 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: currency
  labels: { app: currency, part-of: shop }
spec:
  selector:
    matchLabels: { app: currency }
  template:
    metadata:
      labels: { app: currency, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/currency:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 7000 }]
          env:
            - { name: PORT, value: '7000' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 7000 } }
          livenessProbe: { grpc: { port: 7000 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: currency, labels: { app: currency } }
spec:
  type: ClusterIP
  selector: { app: currency }
  ports: [{ name: grpc, port: 7000, targetPort: 7000 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: payment
  labels: { app: payment, part-of: shop }
spec:
  selector:
    matchLabels: { app: payment }
  template:
    metadata:
      labels: { app: payment, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/payment:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 50051 }]
          env:
            - { name: PORT, value: '50051' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 50051 } }
          livenessProbe: { grpc: { port: 50051 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: payment, labels: { app: payment } }
spec:
  type: ClusterIP
  selector: { app: payment }
  ports: [{ name: grpc, port: 50051, targetPort: 50051 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shipping
  labels: { app: shipping, part-of: shop }
spec:
  selector:
    matchLabels: { app: shipping }
  template:
    metadata:
      labels: { app: shipping, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/shipping:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 50051 }]
          env:
            - { name: PORT, value: '50051' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 50051 } }
          livenessProbe: { grpc: { port: 50051 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: shipping, labels: { app: shipping } }
spec:
  type: ClusterIP
  selector: { app: shipping }
  ports: [{ name: grpc, port: 50051, targetPort: 50051 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: email
  labels: { app: email, part-of: shop }
spec:
  selector:
    matchLabels: { app: email }
  template:
    metadata:
      labels: { app: email, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/email:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 8080 }]
          env:
            - { name: PORT, value: '8080' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 8080 } }
          livenessProbe: { grpc: { port: 8080 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: email, labels: { app: email } }
spec:
  type: ClusterIP
  selector: { app: email }
  ports: [{ name: grpc, port: 8080, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: checkout
  labels: { app: checkout, part-of: shop }
spec:
  selector:
    matchLabels: { app: checkout }
  template:
    metadata:
      labels: { app: checkout, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/checkout:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 5050 }]
          env:
            - { name: PORT, value: '5050' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 5050 } }
          livenessProbe: { grpc: { port: 5050 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: checkout, labels: { app: checkout } }
spec:
  type: ClusterIP
  selector: { app: checkout }
  ports: [{ name: grpc, port: 5050, targetPort: 5050 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: recommendation
  labels: { app: recommendation, part-of: shop }
spec:
  selector:
    matchLabels: { app: recommendation }
  template:
    metadata:
      labels: { app: recommendation, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/recommendation:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 8080 }]
          env:
            - { name: PORT, value: '8080' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 8080 } }
          livenessProbe: { grpc: { port: 8080 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: recommendation, labels: { app: recommendation } }
spec:
  type: ClusterIP
  selector: { app: recommendation }
  ports: [{ name: grpc, port: 8080, targetPort: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ads
  labels: { app: ads, part-of: shop }
spec:
  selector:
    matchLabels: { app: ads }
  template:
    metadata:
      labels: { app: ads, part-of: shop }
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 5
      securityContext: { fsGroup: 1000, runAsGroup: 1000, runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: server
          image: shop.example.org/ads:v0.10.3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            privileged: false
            readOnlyRootFilesystem: true
          ports: [{ containerPort: 9555 }]
          env:
            - { name: PORT, value: '9555' }
            - { name: DISABLE_PROFILER, value: '1' }
          readinessProbe: { grpc: { port: 9555 } }
          livenessProbe: { grpc: { port: 9555 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { cpu: 200m, memory: 128Mi }
---
apiVersion: v1
kind: Service
metadata: { name: ads, labels: { app: ads } }
spec:
  type: ClusterIP
  selector: { app: ads }
  ports: [{ name: grpc, port: 9555, targetPort: 9555 }]
