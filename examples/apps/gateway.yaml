# A CustomResourceDefinition modeled on the Gateway API, an HTTPRoute, and an Envoy DaemonSet.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/gateway.yaml    # twice: the custom resource needs its definition first
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: httproutes.gateway.example.org
spec:
  group: gateway.example.org
  names: { categories: [gateways], kind: HTTPRoute, listKind: HTTPRouteList, plural: httproutes, singular: httproute }
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        - { jsonPath: .spec.hostnames, name: Hostnames, type: string }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              type: object
              properties:
                hostnames:
                  type: array
                  maxItems: 16
                  items:
                    type: string
                    minLength: 1
                    maxLength: 253
                    pattern: ^(\*\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                parentRefs:
                  type: array
                  maxItems: 32
                  x-kubernetes-validations:
                    - message: sectionName must be unique when parentRefs name the same parent
                      rule: >-
                        self.all(p1, self.exists_one(p2, p1.name == p2.name
                        && (has(p1.sectionName) ? p1.sectionName : '') == (has(p2.sectionName) ? p2.sectionName : '')))
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string, maxLength: 253 }
                      sectionName: { type: string, maxLength: 253 }
                rules:
                  type: array
                  maxItems: 16
                  default: [{ matches: [{ path: { type: PathPrefix, value: / } }] }]
                  items:
                    type: object
                    properties:
                      matches:
                        type: array
                        maxItems: 64
                        default: [{ path: { type: PathPrefix, value: / } }]
                        items:
                          type: object
                          properties:
                            path:
                              type: object
                              default: { type: PathPrefix, value: / }
                              x-kubernetes-validations:
                                - message: an Exact or PathPrefix value starts with a slash
                                  rule: "(self.type in ['Exact', 'PathPrefix']) ? self.value.startsWith('/') : true"
                              properties:
                                type:
                                  { type: string, default: PathPrefix, enum: [Exact, PathPrefix, RegularExpression] }
                                value: { type: string, default: /, maxLength: 1024 }
                      backendRefs:
                        type: array
                        maxItems: 16
                        items:
                          type: object
                          required: [name]
                          properties:
                            name: { type: string }
                            port: { type: integer, format: int32, minimum: 1, maximum: 65535 }
                            weight: { type: integer, format: int32, default: 1, minimum: 0, maximum: 1000000 }
---
apiVersion: gateway.example.org/v1
kind: HTTPRoute
metadata: { name: harbour }
spec:
  parentRefs: [{ name: public, sectionName: https }, { name: public, sectionName: http }]
  hostnames: ['*.harbour.example.org']
  rules:
    - matches: [{ path: { type: Exact, value: /tickets } }]
      backendRefs: [{ name: tickets, port: 8080, weight: 9 }, { name: tickets-next, port: 8080 }]
    - backendRefs: [{ name: site, port: 80 }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: gateway-proxy }
spec:
  selector: { matchLabels: { app: gateway-proxy } }
  template:
    metadata: { labels: { app: gateway-proxy } }
    spec:
      containers:
        - name: envoy
          image: envoyproxy/envoy:v1.35.0
          args: ['--service-cluster', 'harbour', '--log-level', 'warn']
          ports: [{ name: http, containerPort: 10080 }, { name: https, containerPort: 10443 }]
          readinessProbe: { httpGet: { path: /ready, port: 19001 } }
