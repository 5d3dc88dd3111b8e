# ingress-nginx on host ports, with its ConfigMap, RBAC, a default IngressClass and an Ingress.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/ingress-controller.yaml
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: quay
  annotations:
    ingressclass.kubernetes.io/is-default-class: 'true'
spec:
  controller: example.org/quay
  parameters:
    kind: ConfigMap
    name: quay
    scope: Namespace
    namespace: default
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quay
data:
  proxy-body-size: 8m
  use-forwarded-headers: 'true'
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: quay }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: quay }
rules:
  - apiGroups: [networking.k8s.io]
    resources: [ingresses, ingressclasses]
    verbs: [get, list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses/status]
    verbs: [update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [quay-leader]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: quay }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quay }
subjects: [{ kind: ServiceAccount, name: quay, namespace: default }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: quay }
spec:
  replicas: 2
  revisionHistoryLimit: 10
  strategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 1, maxSurge: 0 } }
  selector: { matchLabels: { app.kubernetes.io/name: quay } }
  template:
    metadata: { labels: { app.kubernetes.io/name: quay } }
    spec:
      dnsPolicy: ClusterFirst
      serviceAccountName: quay
      terminationGracePeriodSeconds: 300
      containers:
        - name: controller
          image: registry.k8s.io/ingress-nginx/controller:v1.13.2
          args: [/nginx-ingress-controller, --controller-class=example.org/quay, '--configmap=$(POD_NAMESPACE)/quay']
          securityContext:
            allowPrivilegeEscalation: true
            capabilities: { drop: [ALL], add: [NET_BIND_SERVICE] }
            runAsUser: 101
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: LD_PRELOAD, value: /usr/local/lib/libmimalloc.so }
          ports:
            - { name: http, containerPort: 80, hostPort: 8080 }
            - { name: https, containerPort: 443, hostPort: 8443 }
          lifecycle: { preStop: { exec: { command: [/wait-shutdown] } } }
          livenessProbe: { httpGet: { path: /healthz, port: 10254 }, failureThreshold: 5 }
---
apiVersion: v1
kind: Service
metadata: { name: quay }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  ipFamilyPolicy: SingleStack
  loadBalancerSourceRanges: [192.0.2.0/24]
  selector: { app.kubernetes.io/name: quay }
  ports:
    - { name: http, port: 80, targetPort: http, appProtocol: http }
    - { name: https, port: 443, targetPort: https, appProtocol: https }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: fallback }
spec:
  ingressClassName: quay
  defaultBackend: { service: { name: quay, port: { name: http } } }
