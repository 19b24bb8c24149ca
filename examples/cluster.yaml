# Three members with TLS: kubectl apply -f cluster.yaml
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 3
  version: 3.6.18
  tls: {}
  storage:
    size: 8Gi
