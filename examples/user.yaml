# An application user with its own certificate and key prefix in the cluster `demo`. The certificate is in the Secret `billing-etcd`.
# The first EtcdUser enables etcd authentication; read docs/operator/users.md first.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdUser
metadata:
  name: billing
spec:
  clusterRef: {name: demo}
  permissions:
    - prefix: /billing/
    - {key: /flags, access: Read}
