apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ferries.example.com
spec:
  group: example.com
  names: { kind: Ferry, plural: ferries }
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - { name: Route, type: string, jsonPath: .spec.route }
        - { name: Phase, type: string, jsonPath: .status.phase }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            metadata:
              type: object
              properties:
                # The name becomes a label value.
                name: { type: string, maxLength: 63 }
            spec:
              type: object
              required: [route, image]
              properties:
                route: { type: string }
                image: { type: string, minLength: 1 }
                replicas: { type: integer, minimum: 1, default: 1 }
            status:
              type: object
              properties:
                phase: { type: string, enum: [Pending, Ready] }
                readyReplicas: { type: integer }
                observedGeneration: { type: integer }
