# A CustomResourceDefinition with validation, a default value and printer columns.
#
#   kubectl apply -f examples/boats.yaml
#   kubectl explain boat.spec
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: boats.harbour.naru.dev
spec:
  group: harbour.naru.dev
  scope: Namespaced
  names:
    plural: boats
    kind: Boat
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [seats]
              properties:
                seats:
                  description: How many can cross at once.
                  type: integer
                  minimum: 1
                colour:
                  type: string
                  default: white
      additionalPrinterColumns:
        - name: Seats
          type: integer
          jsonPath: .spec.seats
        - name: Colour
          type: string
          jsonPath: .spec.colour
