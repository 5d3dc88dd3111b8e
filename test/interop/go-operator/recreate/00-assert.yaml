apiVersion: example.com/v1
kind: Ferry
metadata: { name: one }
status: { readyReplicas: 1 }
---
# The key, in the operator's namespace.
apiVersion: v1
kind: Secret
metadata: { namespace: ferry-system }
type: Opaque
