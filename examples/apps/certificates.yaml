# A certificate manager: CustomResourceDefinitions, cluster-wide RBAC, Deployments, a Job and an Issuer.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/certificates.yaml    # twice: the custom resource needs its definition first
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: issuers.certs.example.org
  annotations:
    certs.example.org/inject-ca-from: default/webhook
spec:
  group: certs.example.org
  names: { plural: issuers, singular: issuer, kind: Issuer }
  scope: Cluster
  versions:
    - name: v1alpha1
      served: true
      storage: false
      deprecated: true
      schema: &schema
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              oneOf:
                - required: [acme]
                - required: [selfSigned]
              properties:
                acme:
                  type: object
                  properties:
                    server: { type: string, format: uri }
                    email: { type: string }
                selfSigned: { type: object }
    - name: v1
      served: true
      storage: true
      schema: *schema
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: certs, labels: { app: certs } }
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: certs-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: 'true'
    rbac.authorization.k8s.io/aggregate-to-admin: 'true'
rules:
  - { apiGroups: [certs.example.org], resources: ['issuers'], verbs: [create, delete, patch, update, get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: certs-edit }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: certs-edit }
subjects: [{ kind: ServiceAccount, name: certs, namespace: default }]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: certs-startup-check
spec:
  backoffLimit: 4
  completions: 1
  template:
    metadata: { labels: { app: certs } }
    spec:
      restartPolicy: OnFailure
      serviceAccountName: certs
      automountServiceAccountToken: true
      containers:
        - name: check
          image: certs.example.org/ctl:v1.19.0
          args: [check, api, --wait=1m]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: certs-controller, labels: { app: certs, part: controller } }
spec:
  replicas: 1
  selector: { matchLabels: { app: certs, part: controller } }
  template:
    metadata: { labels: { app: certs, part: controller } }
    spec:
      nodeSelector: { kubernetes.io/os: linux }
      serviceAccountName: certs
      automountServiceAccountToken: true
      containers:
        - name: controller
          image: certs.example.org/controller:v1.19.0
          args: ['--v=2', '--cluster-resource-namespace=$(POD_NAMESPACE)']
          env: [{ name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }]
          ports: [{ containerPort: 9402, name: http-metrics, protocol: TCP }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: certs-injector, labels: { app: certs, part: injector } }
spec:
  selector: { matchLabels: { app: certs, part: injector } }
  template:
    metadata: { labels: { app: certs, part: injector } }
    spec:
      containers:
        [
          {
            name: injector,
            image: 'certs.example.org/injector:v1.19.0',
            args: [--leader-election-namespace=kube-system],
          },
        ]
---
apiVersion: certs.example.org/v1
kind: Issuer
metadata: { name: own }
spec: { selfSigned: {} }
