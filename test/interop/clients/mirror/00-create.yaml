apiVersion: v1
kind: ConfigMap
metadata: { name: one, labels: { mirror: 'yes' } }
data: { text: hello }
