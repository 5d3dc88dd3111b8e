# An operator: a CustomResourceDefinition with CEL rules, RBAC, a validating webhook that fails open, and a custom resource.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/operator.yaml    # twice: the custom resource needs its definition first
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ferries.fleet.example.org
spec:
  group: fleet.example.org
  scope: Namespaced
  names:
    plural: ferries
    singular: ferry
    kind: Ferry
    listKind: FerryList
    shortNames: [fy]
    categories: [all]
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.boats
          statusReplicasPath: .status.boats
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - name: Boats
          type: integer
          jsonPath: .spec.boats
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [from, to]
              x-kubernetes-validations:
                - rule: self.from != self.to
                  message: a ferry goes somewhere else
                - rule: '!has(self.stops) || self.stops.all(s, s.name != self.from && s.name != self.to)'
                  message: a stop lies between the ends
              properties:
                from: { type: string, minLength: 1, maxLength: 63 }
                to: { type: string, minLength: 1, maxLength: 63 }
                boats:
                  type: integer
                  minimum: 0
                  maximum: 50
                  default: 1
                stops:
                  type: array
                  maxItems: 20
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string, maxLength: 63 }
                      minutes: { type: integer, default: 5 }
                template:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                departure:
                  x-kubernetes-int-or-string: true
            status:
              type: object
              properties:
                boats: { type: integer }
                selector: { type: string }
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: { type: string }
                      status: { type: string, enum: ['True', 'False', Unknown] }
                      reason: { type: string }
                      message: { type: string }
                      lastTransitionTime: { type: string, format: date-time }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fleet-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fleet-operator
rules:
  - apiGroups: [fleet.example.org]
    resources: [ferries, ferries/status, ferries/finalizers]
    verbs: ['*']
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fleet-operator
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: fleet-operator }
subjects: [{ kind: ServiceAccount, name: fleet-operator }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fleet-operator
spec:
  selector:
    matchLabels: { control-plane: fleet-operator }
  template:
    metadata:
      labels: { control-plane: fleet-operator }
      annotations: { kubectl.kubernetes.io/default-container: manager }
    spec:
      serviceAccountName: fleet-operator
      securityContext: { runAsNonRoot: true }
      terminationGracePeriodSeconds: 10
      containers:
        - name: manager
          image: fleet.example.org/operator:v1.4.0
          args: [--leader-elect, --health-probe-bind-address=:8081]
          ports: [{ name: webhook, containerPort: 9443 }]
          livenessProbe: { httpGet: { path: /healthz, port: 8081 }, initialDelaySeconds: 15 }
          readinessProbe: { httpGet: { path: /readyz, port: 8081 } }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            limits: { cpu: 500m, memory: 128Mi }
            requests: { cpu: 10m, memory: 64Mi }
---
apiVersion: v1
kind: Service
metadata:
  name: fleet-webhook
spec:
  selector: { control-plane: fleet-operator }
  ports: [{ port: 443, targetPort: webhook }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: fleet.example.org
webhooks:
  - name: ferries.fleet.example.org
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 1
    clientConfig:
      service: { name: fleet-webhook, namespace: default, path: /validate }
    rules:
      - apiGroups: [fleet.example.org]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [ferries]
---
apiVersion: fleet.example.org/v1
kind: Ferry
metadata:
  name: river
spec:
  from: north
  to: south
  boats: 2
  departure: 08:30
  stops:
    - name: island
  template:
    spec:
      containers: []
