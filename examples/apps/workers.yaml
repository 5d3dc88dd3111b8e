# Queue workers with a ScaledObject custom resource, which an external autoscaler would read.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/workers.yaml    # twice: the custom resource needs its definition first
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: scaledobjects.scaler.example.org }
spec:
  group: scaler.example.org
  names: { kind: ScaledObject, plural: scaledobjects, shortNames: [so] }
  scope: Namespaced
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [scaleTargetRef, triggers]
              properties:
                scaleTargetRef:
                  { type: object, required: [name], properties: { name: { type: string }, kind: { type: string } } }
                minReplicaCount: { type: integer, format: int32 }
                triggers:
                  type: array
                  items:
                    type: object
                    required: [type, metadata]
                    properties:
                      type: { type: string }
                      metadata: { type: object, additionalProperties: { type: string } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: worker }
spec:
  replicas: 3
  selector: { matchLabels: { app: worker } }
  template:
    metadata: { labels: { app: worker } }
    spec:
      terminationGracePeriodSeconds: 120
      containers:
        - name: worker
          image: python:3.14-slim
          command: [python3, -u, -c, "import time\nwhile True: time.sleep(60)"]
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources: { requests: { cpu: '0.1', memory: 1e8 } }
---
apiVersion: scaler.example.org/v1alpha1
kind: ScaledObject
metadata: { name: worker }
spec:
  scaleTargetRef: { name: worker }
  minReplicaCount: 3
  triggers: [{ type: rabbitmq, metadata: { queueName: departures, value: '20' } }]
