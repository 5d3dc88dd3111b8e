# Values for the kube-prometheus-stack chart; see docs/guides/monitoring.md.
# The chart looks for pods of the control plane. In naru these are processes, which each machine lists on its monitoring port.
prometheus:
  prometheusSpec:
    additionalScrapeConfigs:
      - job_name: naru
        tls_config: &tls { ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
        authorization: &token { type: Bearer, credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token }
        # One line for each machine.
        http_sd_configs:
          - { url: 'https://172.30.0.254:6471/targets', tls_config: *tls, authorization: *token }
        relabel_configs:
          # The chart finds these by itself.
          - { source_labels: [job], regex: apiserver|kubelet, action: drop }
          - { source_labels: [job], regex: cluster-dns, target_label: job, replacement: coredns }
          # The etcd alerts would take members with different labels for different clusters.
          - { regex: process, action: labeldrop }
