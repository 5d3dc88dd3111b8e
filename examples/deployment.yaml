# A minimal Deployment. The file holds one object, so curl can post it as it is.
#
#   kubectl apply -f examples/deployment.yaml
#   # or:
#   curl --cacert .naru/admin.pem --cert .naru/admin.pem -H 'content-type: application/yaml' \
#     --data-binary @examples/deployment.yaml https://127.0.0.1:6443/apis/apps/v1/namespaces/default/deployments
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ferries
spec:
  replicas: 2
  selector:
    matchLabels:
      app: ferries
  template:
    metadata:
      labels:
        app: ferries
    spec:
      containers:
        - name: ferry
          image: naru.dev/hello:1
