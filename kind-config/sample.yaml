# A single-member cluster. Scale it with:
#   kubectl scale etcdcluster demo --replicas 3
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 1
  version: 3.6.18
  tls: {}
  storage:
    size: 1Gi
    retentionPolicy: Delete
