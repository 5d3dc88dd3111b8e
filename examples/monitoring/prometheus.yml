# Scrapes every process of a naru cluster; see docs/guides/monitoring.md.
# Copy DATA/monitoring.pem next to this file, and list each machine in both jobs.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # The supervisors: process states, certificates and backups.
  - job_name: naru
    scheme: https
    tls_config: &tls
      ca_file: monitoring.pem
      cert_file: monitoring.pem
      key_file: monitoring.pem
    static_configs:
      - targets: [192.168.1.10:6471, 192.168.1.11:6471]

  # The processes, which each supervisor lists with their own job labels.
  - job_name: naru-processes
    tls_config: *tls
    http_sd_configs:
      - { url: https://192.168.1.10:6471/targets, tls_config: *tls }
      - { url: https://192.168.1.11:6471/targets, tls_config: *tls }
