apiVersion: example.com/v1
kind: Ferry
metadata: { name: one }
spec: { replicas: 2 }
