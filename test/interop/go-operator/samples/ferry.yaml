apiVersion: example.com/v1
kind: Ferry
metadata: { name: one }
spec: { route: Mapo to Yeouido, image: 'naru.dev/hello:1', replicas: 1 }
