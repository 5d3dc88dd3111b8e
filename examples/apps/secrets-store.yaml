# Vault, with a mutating webhook for pods that opt in to sidecar injection by label and annotation.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/secrets-store.yaml
apiVersion: v1
kind: ServiceAccount
metadata: { name: vault }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: vault-tokenreview }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: 'system:auth-delegator' }
subjects: [{ kind: ServiceAccount, name: vault, namespace: default }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: vault }
spec:
  serviceName: vault-internal
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  replicas: 3
  selector: { matchLabels: { app: vault } }
  template:
    metadata: { labels: { app: vault } }
    spec:
      serviceAccountName: vault
      securityContext: { runAsNonRoot: true, runAsGroup: 1000, runAsUser: 100, fsGroup: 1000 }
      containers:
        - name: vault
          image: hashicorp/vault:1.20
          command: ['/bin/sh', '-ec']
          args:
            [
              'cp /config/vault.hcl /tmp/; sed -i "s|HOST_IP|${HOST_IP?}|g" /tmp/vault.hcl; exec vault server -config=/tmp/vault.hcl',
            ]
          env:
            - { name: HOST_IP, valueFrom: { fieldRef: { fieldPath: status.hostIP } } }
            - { name: VAULT_ADDR, value: 'https://127.0.0.1:8200' }
          securityContext: { capabilities: { add: [IPC_LOCK] }, allowPrivilegeEscalation: false }
          readinessProbe:
            {
              exec: { command: [/bin/sh, -ec, vault status -tls-skip-verify] },
              failureThreshold: 2,
              initialDelaySeconds: 5,
              periodSeconds: 5,
              successThreshold: 1,
              timeoutSeconds: 3,
            }
          volumeMounts:
            [
              { name: config, mountPath: /config },
              { name: home, mountPath: /home/vault },
              { name: token, mountPath: /var/run/secrets/vault },
            ]
      volumes:
        - { name: config, configMap: { name: vault } }
        - { name: home, emptyDir: {} }
        - {
            name: token,
            projected:
              { sources: [{ serviceAccountToken: { path: token, audience: vault, expirationSeconds: 7200 } }] },
          }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: vault }
data: { vault.hcl: 'storage "raft" { path = "/home/vault" }' }
---
apiVersion: v1
kind: Service
metadata: { name: vault-internal }
spec:
  {
    clusterIP: None,
    publishNotReadyAddresses: true,
    selector: { app: vault },
    ports: [{ name: https, port: 8200 }, { name: https-internal, port: 8201 }],
  }
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: { name: vault-agent-injector }
webhooks:
  - name: vault.example.org
    failurePolicy: Ignore
    sideEffects: None
    timeoutSeconds: 2
    admissionReviewVersions: [v1, v1beta1]
    clientConfig: { service: { name: vault-injector, namespace: default, path: /mutate } }
    rules: [{ operations: [CREATE, UPDATE], apiGroups: [''], apiVersions: [v1], resources: [pods] }]
    objectSelector: { matchExpressions: [{ key: vault.example.org/inject, operator: Exists }] }
    matchConditions:
      [
        {
          name: asked-for,
          expression: "has(object.metadata.annotations) && 'vault.example.org/role' in object.metadata.annotations",
        },
      ]
