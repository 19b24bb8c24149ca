# Backs up `demo` to Amazon S3 or an S3-compatible store. Every Sunday, a restore test (drill) verifies
# the latest backup.
# Required permissions: docs/operator/backup-storage.md
#   kubectl create secret generic backup-store --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
# On EKS, you can use a ServiceAccount with an IAM role instead of keys; see the same page.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 3
  version: 3.6.18
  tls: {}
  storage: {size: 8Gi}
  backup:
    store:
      s3:
        bucket: my-backups
        prefix: etcd
        region: eu-central-1
        # endpoint: https://minio.example.org   # for S3-compatible stores
        credentialsSecretRef: {name: backup-store}
    schedule: "0 */6 * * *"
    drill: "0 3 * * 0"
