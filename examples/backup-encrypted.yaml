# Continuous backup of `demo`, encrypted so that the storage provider cannot read it: docs/operator/backup-storage.md
#   kubectl create secret generic backup-store --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   age-keygen -o key.txt        # keep it outside this Kubernetes cluster: you cannot restore without it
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
    continuous: {}
    compression: Zstd
    encryption:
      recipients: [YOUR-PUBLIC-KEY]             # age-keygen -y key.txt
    # Only restores and restore tests (drills) need the private key:
    #   kubectl create secret generic backup-key --from-file=key.txt
    # identitySecretRef: {name: backup-key}
    # drill: "0 3 * * 0"
