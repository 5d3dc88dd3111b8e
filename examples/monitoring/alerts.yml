# Alerts for a cluster that is scraped with prometheus.yml. Test them with `promtool test rules alerts.test.yml`.
groups:
  - name: naru
    rules:
      - alert: NaruMachineDown
        expr: up{job="naru"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The supervisor at {{ $labels.instance }} does not answer.

      # containerd is the only process that is not scraped.
      - alert: NaruProcessDown
        expr: up{process!="", job!="etcd"} == 0 or naru_process_up{role="containerd"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The process {{ $labels.process }} is down.

      - alert: NaruProcessRestarting
        expr: increase(naru_process_restarts_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: The process {{ $labels.process }} keeps restarting.

      - alert: NaruStoreMemberDown
        expr: up{job="etcd"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The store member {{ $labels.process }} is down.

      - alert: NaruStoreNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store member {{ $labels.process }} has no leader.

      # A new cluster takes its first backup after ten minutes.
      - alert: NaruBackupTooOld
        expr: time() - naru_backup_last_success_timestamp_seconds > 2 * naru_backup_interval_seconds
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: No backup has succeeded on {{ $labels.instance }} for two intervals.

      # With the default validity of a year, certificates are renewed more than a month before they expire.
      - alert: NaruCertificateExpiring
        expr: naru_certificate_expiration_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate {{ $labels.file }} expires within 14 days, or is damaged.

      - alert: NaruScraperCertificateExpiring
        expr: min(naru_scraper_certificate_expiration_timestamp_seconds) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: Prometheus' copy of monitoring.pem expires within 14 days; copy it again.

      - alert: NaruApiErrors
        expr: |
          sum by (instance) (rate(apiserver_request_total{code=~"5.."}[5m]))
            / sum by (instance) (rate(apiserver_request_total[5m])) > 0.05
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: More than 5% of the requests to {{ $labels.instance }} fail.

      - alert: NaruQueueGrowing
        expr: workqueue_depth > 100 and deriv(workqueue_depth[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The queue {{ $labels.name }} of {{ $labels.process }} keeps growing.
