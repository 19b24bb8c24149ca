# Bootstraps a new cluster from the latest backup of `demo` in the namespace `default`. `demo` need not exist any more.
# Remove `bootstrap` from Git once the cluster is running. Otherwise, recreating the cluster restores the old backup again.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo-restored
spec:
  size: 3
  version: 3.6.18
  tls: {}
  storage: {size: 8Gi}
  bootstrap:
    restore:
      cluster: default/demo
      from: latest
      store:
        volume: {claimName: etcd-backups}
