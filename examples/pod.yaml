# A minimal Pod. The file holds one object, so curl can post it as it is.
#
#   kubectl apply -f examples/pod.yaml
#   # or:
#   curl --cacert .naru/admin.pem --cert .naru/admin.pem -H 'content-type: application/yaml' \
#     --data-binary @examples/pod.yaml https://127.0.0.1:6443/api/v1/namespaces/default/pods
apiVersion: v1
kind: Pod
metadata:
  name: ferry
  labels:
    app: ferry
spec:
  containers:
    - name: ferry
      # A small web server that is built into every node.
      image: naru.dev/hello:1
