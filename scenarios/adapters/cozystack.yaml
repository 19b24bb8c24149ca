# Written for commit a371f0c.
operator: cozystack/etcd-operator
install: [charts/etcd-operator/crd-bases]
environment: {ETCD_IMAGE_REPOSITORY: quay.io/coreos/etcd, OPERATOR_IMAGE: "example.org/operator:1"}
cluster: {apiVersion: etcd-operator.cozystack.io/v1alpha2, kind: EtcdCluster}
create:
  spec: {replicas: "${size}", version: "${version}", storage: {size: 1Gi}}
change:
  size: {spec: {replicas: "${size}"}}
read:
  wanted: object.spec.replicas
  target: object.status.observed.replicas
  version: object.spec.version
  generation: object.status.conditions[0].observedGeneration
  ready: object.status.readyMembers
  available: object.status.conditions.exists(c, c.type == "Available" && c.status == "True")
pods: pod.metadata.labels["etcd-operator.cozystack.io/cluster"] == name
deployed: app.kubernetes.io/name=etcd-operator
cannot:
  - volumes stay when it is deleted
  - set the StatefulSet
  - delete the StatefulSet
  - delete the ConfigMap by hand
  - empty the ConfigMap
