apiVersion: v1
kind: Namespace
metadata:
  name: ferry-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ferry-operator
  namespace: ferry-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ferry-operator
rules:
  - apiGroups: [example.com]
    resources: [ferries]
    verbs: [get, list, watch, patch]
  - apiGroups: [example.com]
    resources: [ferries/status]
    verbs: [patch]
  # Some clusters require this for an owner reference with blockOwnerDeletion.
  - apiGroups: [example.com]
    resources: [ferries/finalizers]
    verbs: [update]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch, create, patch]
  - apiGroups: ['']
    resources: [configmaps]
    resourceNames: [timetable]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ferry-operator
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ferry-operator }
subjects:
  - { kind: ServiceAccount, name: ferry-operator, namespace: ferry-system }
