# Three simulated GPUs, of which two are large, and three pods that need a large one each. On hollow nodes, no driver is needed.
#
#   naru up --detach --runtime hollow
#   kubectl apply -f examples/gpus.yaml
#   kubectl get pods,resourceclaims    # two pods run, and one is Pending
#   kubectl delete pod -l app=trainer --field-selector status.phase=Running
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu
spec:
  selectors:
    - cel: { expression: device.driver == "gpu.example.com" }
---
# On a real node, the driver publishes this.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-1-gpus
spec:
  driver: gpu.example.com
  nodeName: node-1
  pool: { name: node-1, generation: 1, resourceSliceCount: 1 }
  devices:
    - { name: gpu-0, capacity: { memory: { value: 16Gi } } }
    - { name: gpu-1, capacity: { memory: { value: 80Gi } } }
    - { name: gpu-2, capacity: { memory: { value: 80Gi } } }
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: large-gpu
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu
            selectors:
              - cel:
                  expression: device.capacity["gpu.example.com"].memory.isGreaterThan(quantity("40Gi"))
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trainer
spec:
  replicas: 3
  selector:
    matchLabels: { app: trainer }
  template:
    metadata:
      labels: { app: trainer }
    spec:
      resourceClaims:
        - { name: gpu, resourceClaimTemplateName: large-gpu }
      containers:
        - name: trainer
          image: example.com/trainer
          resources:
            claims: [{ name: gpu }]
