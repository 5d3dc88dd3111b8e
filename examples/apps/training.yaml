# A distributed training Job: pods with DNS names, a non-preempting PriorityClass and shared memory.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/training.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: { name: training }
value: -10
preemptionPolicy: Never
globalDefault: false
description: Waits for room, and makes way.
---
apiVersion: v1
kind: Service
metadata: { name: training }
spec: { clusterIP: None, selector: { job-name: training }, publishNotReadyAddresses: true }
---
apiVersion: batch/v1
kind: Job
metadata: { name: training }
spec:
  completions: 4
  parallelism: 4
  completionMode: Indexed
  template:
    spec:
      subdomain: training
      priorityClassName: training
      restartPolicy: Never
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{ key: kubernetes.io/arch, operator: In, values: [amd64, arm64] }]
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 50, preference: { matchExpressions: [{ key: example.org/accelerator, operator: Exists }] } }
      containers:
        - name: torch
          image: pytorch/pytorch:2.9.0
          command:
            [torchrun, --nnodes=4, --node-rank=$(JOB_COMPLETION_INDEX), --master-addr=training-0.training, train.py]
          resources: { requests: { cpu: 2, memory: 4Gi } }
          volumeMounts: [{ name: shm, mountPath: /dev/shm }]
      volumes: [{ name: shm, emptyDir: { medium: Memory } }]
