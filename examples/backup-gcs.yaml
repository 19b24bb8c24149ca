# Backs up `demo` to Google Cloud Storage. Every Sunday, a restore test (drill) verifies the latest backup.
# Required permissions: docs/operator/backup-storage.md
#   kubectl create secret generic backup-store --from-file=service-account.json
# On GKE, you can use a ServiceAccount instead of the key; see the same page.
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
      gcs:
        bucket: my-backups
        prefix: etcd
        credentialsSecretRef: {name: backup-store}
    schedule: "0 */6 * * *"
    drill: "0 3 * * 0"
