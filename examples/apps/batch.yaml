# Two Indexed Jobs: one with a pod failure policy and per-index backoff, one with a success policy and a headless Service.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/batch.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: tides
spec:
  completions: 6
  parallelism: 3
  completionMode: Indexed
  backoffLimitPerIndex: 2
  maxFailedIndexes: 3
  podReplacementPolicy: Failed
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes:
          containerName: compute
          operator: In
          values: [42]
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: 'True'
  template:
    metadata:
      labels:
        job: tides
    spec:
      restartPolicy: Never
      containers:
        - name: compute
          image: python:3.14-slim
          command:
            - python3
            - -c
            - |
              import os
              print('harbour', os.environ['JOB_COMPLETION_INDEX'])
          resources:
            requests:
              cpu: 100m
---
apiVersion: batch/v1
kind: Job
metadata:
  name: leader-and-workers
spec:
  completions: 4
  parallelism: 4
  completionMode: Indexed
  successPolicy:
    rules:
      - succeededIndexes: '0'
  template:
    spec:
      subdomain: leader-and-workers
      restartPolicy: Never
      containers:
        - name: main
          image: busybox:1.37
          command: [sh, -c, 'echo "$(hostname) is done"']
---
apiVersion: v1
kind: Service
metadata:
  name: leader-and-workers
spec:
  clusterIP: None
  selector:
    batch.kubernetes.io/job-name: leader-and-workers
