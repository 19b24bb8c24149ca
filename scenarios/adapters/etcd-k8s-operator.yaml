# The Go operator that this project replaces. Written for commit fa6f155.
operator: VanLiuZhi/etcd-k8s-operator
install: [config/crd/bases]
cluster: {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdCluster}
create:
  spec:
    size: ${size}
    version: v${version}
    repository: ${image}
    storage: {size: 1Gi}
    security: {tls: {enabled: false}}
change:
  size: {spec: {size: "${size}"}}
read:
  wanted: object.spec.size
  version: object.spec.version
  # A new cluster has no readyReplicas until it is scaled. Treat `Running` as all ready, or no scenario would pass its first step.
  ready: 'has(object.status.readyReplicas) ? object.status.readyReplicas : object.status.phase == "Running" ? object.spec.size : 0'
  available: object.status.phase == "Running"
pods: pod.metadata.labels["app.kubernetes.io/instance"] == name
images: {busybox: busybox, nicolaka/netshoot: idles}
deployed: app.kubernetes.io/name=etcd-k8s-operator
cannot: [volumes stay when it is deleted, scale to 4, delete the PodDisruptionBudget]
