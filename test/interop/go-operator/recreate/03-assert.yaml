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
---
# The webhook rejects a route with one end.
apiVersion: kuttl.dev/v1beta1
kind: TestAssert
commands:
  - script: |
      kubectl patch ferry one --namespace "$NAMESPACE" --dry-run=server --type merge --patch '{"spec":{"route":"Mapo"}}' 2>&1 |
        grep 'denied the request: spec.route must have the form'
