apiVersion: v1
kind: Namespace
metadata: { name: ferry-system }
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
