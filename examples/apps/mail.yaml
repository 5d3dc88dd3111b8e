# A mail server: one pod with several ports (one on both TCP and UDP), a persistent queue and configuration files.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/mail.yaml
apiVersion: v1
kind: ConfigMap
metadata: { name: mail }
data:
  main.cf: "myhostname = mail.example.org\nmynetworks = 127.0.0.0/8\n"
  aliases: |
    postmaster: root
    # no newline at the end
    harbour: root
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: mail }
spec:
  serviceName: mail
  selector: { matchLabels: { app: mail } }
  updateStrategy: { type: OnDelete }
  template:
    metadata: { labels: { app: mail } }
    spec:
      hostname: mail
      dnsPolicy: None
      dnsConfig:
        { nameservers: [192.0.2.53], searches: [example.org], options: [{ name: ndots, value: '1' }, { name: edns0 }] }
      containers:
        - name: postfix
          image: mail.example.org/postfix:3.10
          ports:
            [
              { name: smtp, containerPort: 25 },
              { name: submission, containerPort: 587 },
              { name: dns-tcp, containerPort: 53 },
              { name: dns-udp, containerPort: 53, protocol: UDP },
            ]
          volumeMounts:
            [
              { name: config, mountPath: /etc/postfix/main.cf, subPath: main.cf },
              { name: spool, mountPath: /var/spool/postfix },
            ]
        - name: dovecot
          image: mail.example.org/dovecot:2.4
          ports: [{ name: imaps, containerPort: 993 }]
      volumes: [{ name: config, configMap: { name: mail } }]
  volumeClaimTemplates:
    - { metadata: { name: spool }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 5G } } } }
---
apiVersion: v1
kind: Service
metadata: { name: mail }
spec:
  selector: { app: mail }
  externalIPs: [192.0.2.25]
  ports:
    - { name: smtp, port: 25, targetPort: smtp }
    - { name: submission, port: 587, targetPort: submission }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
    - { name: dns-udp, port: 53, targetPort: dns-udp, protocol: UDP }
