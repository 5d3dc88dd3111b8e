# Each alert fires for one series, and not for its healthy neighbor.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="naru", instance="a"}', values: 1x60 }
      - { series: 'up{job="naru", instance="b"}', values: 0x60 }
      - { series: 'up{job="etcd", process="kv-1"}', values: 1x60 }
      - { series: 'up{job="etcd", process="kv-2"}', values: 0x60 }
      - { series: 'up{job="apiserver", process="apiserver-1"}', values: 1x58 0 1 }
      - { series: 'up{job="kube-scheduler", process="scheduler"}', values: 0x60 }
      - { series: 'naru_process_up{process="scheduler", role="scheduler"}', values: 0x60 }
      - { series: 'naru_process_up{process="containerd-1", role="containerd"}', values: 0x60 }
      - { series: 'naru_process_restarts_total{process="scheduler"}', values: 0+1x60 }
      - { series: 'naru_process_restarts_total{process="ingress"}', values: 0x55 1x4 }
      - { series: 'etcd_server_has_leader{process="kv-1"}', values: 0x60 }
      - { series: 'etcd_server_has_leader{process="kv-3"}', values: 1x59 0 }
      - { series: 'naru_backup_interval_seconds{instance="a"}', values: 600x60 }
      - { series: 'naru_backup_last_success_timestamp_seconds{instance="a"}', values: 0x60 }
      - { series: 'naru_backup_interval_seconds{instance="b"}', values: 600x60 }
      - { series: 'naru_backup_last_success_timestamp_seconds{instance="b"}', values: 0+60x60 }
      - { series: 'naru_certificate_expiration_timestamp_seconds{file="apiserver.crt"}', values: 86400x60 }
      - { series: 'naru_certificate_expiration_timestamp_seconds{file="ca.crt"}', values: 31536000x60 }
      - { series: 'naru_scraper_certificate_expiration_timestamp_seconds{instance="a"}', values: 86400x60 }
      - { series: 'apiserver_request_total{instance="a", code="200"}', values: 0+100x60 }
      - { series: 'apiserver_request_total{instance="a", code="503"}', values: 0+10x60 }
      - { series: 'apiserver_request_total{instance="b", code="200"}', values: 0+100x60 }
      - { series: 'apiserver_request_total{instance="b", code="404"}', values: 0+50x60 }
      - { series: 'apiserver_request_total{instance="b", code="500"}', values: 0+1x60 }
      - { series: 'workqueue_depth{process="controller-manager", name="job"}', values: 0+10x60 }
      - { series: 'workqueue_depth{process="controller-manager", name="deployment"}', values: 1000-10x60 }
    promql_expr_test:
      - expr: count by (alertname, instance, process, file, name) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="NaruMachineDown", instance="b"}', value: 1 }
          - { labels: '{alertname="NaruProcessDown", process="scheduler"}', value: 1 }
          - { labels: '{alertname="NaruProcessDown", process="containerd-1"}', value: 1 }
          - { labels: '{alertname="NaruProcessRestarting", process="scheduler"}', value: 1 }
          - { labels: '{alertname="NaruStoreMemberDown", process="kv-2"}', value: 1 }
          - { labels: '{alertname="NaruStoreNoLeader", process="kv-1"}', value: 1 }
          - { labels: '{alertname="NaruBackupTooOld", instance="a"}', value: 1 }
          - { labels: '{alertname="NaruCertificateExpiring", file="apiserver.crt"}', value: 1 }
          - { labels: '{alertname="NaruScraperCertificateExpiring"}', value: 1 }
          - { labels: '{alertname="NaruApiErrors", instance="a"}', value: 1 }
          - { labels: '{alertname="NaruQueueGrowing", process="controller-manager", name="job"}', value: 1 }
