# Backs up `demo` to a volume four times a day. Every Sunday, a restore test (drill) verifies the latest backup.
# The backups are lost if the volume's storage fails. For important data, use a bucket (such as in backup-s3.yaml).
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: etcd-backups
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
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
      volume: {claimName: etcd-backups}
    schedule: "0 */6 * * *"
    drill: "0 3 * * 0"
