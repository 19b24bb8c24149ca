# Tests this project's operator as a black box, like any other. `operator run` installs its own CRDs.
operator: etcd-operator-rs
cluster: {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdCluster}
create:
  spec:
    size: ${size}
    version: ${version}
    image: ${image}
    tls: false
    storage: {size: 2Gi, retentionPolicy: "${retention}"}
    options: {quotaBackendBytes: 2147483648}   # etcd's default, which the other operators use
change:
  size: {spec: {size: "${size}"}}
  version: {spec: {version: "${version}"}}
  memory: {spec: {resources: {limits: {memory: "${memory}"}}}}
  volume: {spec: {storage: {size: "${volume}"}}}
  image: {spec: {image: "${image}"}}
read:
  wanted: object.spec.size
  version: object.spec.version
  memory: object.spec.resources.limits.memory
  volume: object.spec.storage.size
  generation: object.status.observedGeneration
  ready: object.status.readyReplicas
  available: object.status.conditions.exists(c, c.type == "Available" && c.status == "True")
pods: pod.metadata.ownerReferences.exists(o, o.kind == "StatefulSet" && o.name == name)
deployed: app.kubernetes.io/name=etcd-operator
