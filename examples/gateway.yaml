# A Gateway and an HTTPRoute for the Service in hello.yaml: the Gateway API counterpart of ingress.yaml.
# Install the Gateway API CRDs first.
#
#   kubectl apply --server-side -f https://github.com/kubernetes-sigs/gateway-api/releases/latest/download/standard-install.yaml
#   kubectl apply -f examples/hello.yaml -f examples/gateway.yaml
#   curl -H 'host: hello.gateway.example' http://127.0.0.1:6448/
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: naru
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: hello
spec:
  parentRefs:
    - name: web
  hostnames:
    - hello.gateway.example
  rules:
    - backendRefs:
        - name: hello
          port: 80
