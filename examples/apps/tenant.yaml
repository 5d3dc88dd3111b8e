# A team's namespace with a ResourceQuota, a LimitRange, network policy, RBAC and a Deployment that fits the quota.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/tenant.yaml
apiVersion: v1
kind: Namespace
metadata:
  name: team-harbour
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
---
apiVersion: v1
kind: ResourceQuota
metadata: { name: share, namespace: team-harbour }
spec:
  hard:
    {
      requests.cpu: '4',
      requests.memory: 8Gi,
      limits.memory: 16Gi,
      pods: '20',
      services.nodeports: '0',
      count/jobs.batch: '10',
    }
---
apiVersion: v1
kind: LimitRange
metadata: { name: defaults, namespace: team-harbour }
spec:
  limits:
    - type: Container
      default: { memory: 256Mi, cpu: 500m }
      defaultRequest: { memory: 128Mi, cpu: 100m }
      max: { memory: 2Gi }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: own-namespace-only, namespace: team-harbour }
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: {} }, { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress } } }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: team, namespace: team-harbour }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: Group, name: harbour }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: app, namespace: team-harbour }
spec:
  replicas: 3
  selector: { matchLabels: { app: app } }
  template:
    metadata: { labels: { app: app } }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: app
          image: team.example.org/app@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
