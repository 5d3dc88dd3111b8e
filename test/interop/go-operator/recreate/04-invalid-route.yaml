apiVersion: kuttl.dev/v1beta1
kind: TestStep
commands:
  - script: |
      kubectl patch ferry one --namespace "$NAMESPACE" --type merge --patch '{"spec":{"route":"Mapo"}}' 2>&1 |
        grep 'denied the request: spec.route must have the form'
