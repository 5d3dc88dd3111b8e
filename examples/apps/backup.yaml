# Two CronJobs: a nightly database dump with a time zone and concurrencyPolicy Forbid, and a suspended weekly report.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: backups }
spec:
  accessModes: [ReadWriteMany]
  volumeMode: Filesystem
  resources: { requests: { storage: 100Gi } }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: backup
spec:
  schedule: '30 2 * * 1-5'
  timeZone: Asia/Seoul
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: { app: backup }
        spec:
          restartPolicy: OnFailure
          containers:
            - name: dump
              image: postgres:18
              command: ['/bin/sh', '-c']
              args:
                - >-
                  pg_dumpall -h postgres -U postgres
                  | gzip > "/backups/$(date +%F).sql.gz"
              volumeMounts: [{ name: backups, mountPath: /backups }]
          volumes: [{ name: backups, persistentVolumeClaim: { claimName: backups } }]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: '@weekly'
  suspend: true
  jobTemplate:
    {
      spec:
        {
          template:
            { spec: { restartPolicy: Never, containers: [{ name: report, image: busybox, command: ['true'] }] } },
        },
    }
