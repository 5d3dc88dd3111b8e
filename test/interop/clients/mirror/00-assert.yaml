apiVersion: v1
kind: Secret
metadata: { name: one }
data: { text: aGVsbG8= }
