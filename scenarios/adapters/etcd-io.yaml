# Written for commit 77c7f10.
operator: etcd-io/etcd-operator
install: [config/crd/bases/operator.etcd.io_etcdclusters.yaml]
cluster: {apiVersion: operator.etcd.io/v1alpha1, kind: EtcdCluster}
create:
  spec:
    size: ${size}
    version: v${version}
    imageRegistry: ${image}
    storageSpec: {accessModes: ReadWriteOnce, volumeSizeRequest: 1Gi}
change:
  size: {spec: {size: "${size}"}}
  version: {spec: {version: "v${version}"}}
read:
  wanted: object.spec.size
  version: object.spec.version
  generation: object.status.observedGeneration
  ready: object.status.readyReplicas
  available: object.status.conditions.exists(c, c.type == "Available" && c.status == "True")
pods: pod.metadata.labels["controller"] == name
deployed: app.kubernetes.io/name=etcd-operator,control-plane=controller-manager
cannot: [volumes deleted with it, downgrades, scale to 0, delete the PodDisruptionBudget]
