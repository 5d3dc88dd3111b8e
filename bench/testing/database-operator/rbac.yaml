apiVersion: v1
kind: ServiceAccount
metadata:
  name: database-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: database-operator
rules:
  - apiGroups: [example.com]
    resources: [databases, databases/status, databases/finalizers]
    verbs: [get, list, watch, update]
  - apiGroups: ['', apps, policy]
    resources: [configmaps, secrets, services, statefulsets, poddisruptionbudgets]
    verbs: [list, watch, create, update, delete]
  - apiGroups: ['', batch]
    resources: [pods, persistentvolumeclaims, serviceaccounts, jobs]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: database-operator
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: database-operator }
subjects:
  - { kind: ServiceAccount, namespace: default, name: database-operator }
