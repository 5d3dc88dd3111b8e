# An Ingress for the Service in hello.yaml, with an exact host, and a wildcard host with a path prefix.
#
#   kubectl apply -f examples/hello.yaml -f examples/ingress.yaml
#   kubectl rollout status deployment/hello
#   curl -H 'host: hello.example' http://127.0.0.1:6448/
#   curl -H 'host: www.hello.example' http://127.0.0.1:6448/greet
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: hello
spec:
  rules:
    - host: hello.example
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: hello
                port:
                  number: 80
    - host: '*.hello.example'
      http:
        paths:
          - path: /greet
            pathType: Prefix
            backend:
              service:
                name: hello
                port:
                  number: 80
