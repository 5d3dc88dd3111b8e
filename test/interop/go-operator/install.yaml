# The operator as `make build-installer` renders a kubebuilder project with a webhook.
apiVersion: v1
kind: Namespace
metadata: { name: ferry-system }
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: ferries.example.com }
spec:
  group: example.com
  names: { kind: Ferry, plural: ferries }
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      subresources: { status: {} }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [route, image]
              properties:
                route: { type: string }
                image: { type: string }
                replicas: { type: integer, minimum: 1, default: 1 }
            status:
              type: object
              properties:
                readyReplicas: { type: integer }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: ferry-operator, namespace: ferry-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: ferry-operator }
rules:
  - { apiGroups: [example.com], resources: [ferries], verbs: [get, list, watch, update] }
  - { apiGroups: [example.com], resources: [ferries/status, ferries/finalizers], verbs: [update] }
  - { apiGroups: [apps], resources: [deployments], verbs: [list, watch, create, update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: ferry-operator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ferry-operator }
subjects: [{ kind: ServiceAccount, name: ferry-operator, namespace: ferry-system }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: keys, namespace: ferry-system }
rules: [{ apiGroups: [''], resources: [secrets], verbs: [list, watch, create, delete] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: keys, namespace: ferry-system }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: keys }
subjects: [{ kind: ServiceAccount, name: ferry-operator, namespace: ferry-system }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: ferry-leader-election, namespace: ferry-system }
rules: [{ apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: ferry-leader-election, namespace: ferry-system }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: ferry-leader-election }
subjects: [{ kind: ServiceAccount, name: ferry-operator, namespace: ferry-system }]
---
apiVersion: v1
kind: Service
metadata: { name: ferry-webhook-service, namespace: ferry-system }
spec:
  selector: { control-plane: controller-manager }
  ports: [{ port: 443, protocol: TCP, targetPort: 9443 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: ferry-controller-manager, namespace: ferry-system }
spec:
  replicas: 1
  selector:
    matchLabels: { control-plane: controller-manager }
  template:
    metadata:
      labels: { control-plane: controller-manager }
      annotations: { kubectl.kubernetes.io/default-container: manager }
    spec:
      serviceAccountName: ferry-operator
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: manager
          image: controller:latest
          command: [/manager]
          args:
            - --in-cluster
            - --leader-elect
            - --health-probe-bind-address=:8081
            - --webhook-cert-path=/tmp/k8s-webhook-server/serving-certs
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          ports: [{ name: webhook-server, containerPort: 9443, protocol: TCP }]
          livenessProbe:
            httpGet: { path: /healthz, port: 8081 }
            initialDelaySeconds: 15
            periodSeconds: 20
          readinessProbe:
            httpGet: { path: /readyz, port: 8081 }
            initialDelaySeconds: 5
            periodSeconds: 10
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { cpu: 500m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: webhook-certs, mountPath: /tmp/k8s-webhook-server/serving-certs, readOnly: true }]
      volumes: [{ name: webhook-certs, secret: { secretName: webhook-server-cert } }]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: ferry-serving-cert, namespace: ferry-system }
spec:
  dnsNames: [ferry-webhook-service.ferry-system.svc, ferry-webhook-service.ferry-system.svc.cluster.local]
  issuerRef: { kind: Issuer, name: ferry-selfsigned-issuer }
  secretName: webhook-server-cert
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: { name: ferry-selfsigned-issuer, namespace: ferry-system }
spec: { selfSigned: {} }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: ferry-validating-webhook-configuration
  annotations: { cert-manager.io/inject-ca-from: ferry-system/ferry-serving-cert }
webhooks:
  - name: vferry-v1.example.com
    admissionReviewVersions: [v1]
    clientConfig:
      service: { name: ferry-webhook-service, namespace: ferry-system, path: /validate-example-com-v1-ferry }
    failurePolicy: Fail
    sideEffects: None
    rules: [{ apiGroups: [example.com], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [ferries] }]
