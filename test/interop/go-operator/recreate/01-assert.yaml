apiVersion: example.com/v1
kind: Ferry
metadata: { name: one }
status: { readyReplicas: 2 }
