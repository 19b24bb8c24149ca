# An on-demand backup of `demo` to its configured store: kubectl create -f backup-once.yaml
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdBackup
metadata:
  generateName: demo-by-hand-
spec:
  clusterRef: {name: demo}
