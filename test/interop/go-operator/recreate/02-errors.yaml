apiVersion: apps/v1
kind: Deployment
metadata: { name: one }
---
# The key, in the operator's namespace.
apiVersion: v1
kind: Secret
metadata: { namespace: ferry-system }
type: Opaque
