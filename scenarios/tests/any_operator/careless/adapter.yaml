operator: careless <1>
install: [crd.yaml]
cluster: {apiVersion: example.org/v1, kind: Store}
create: {spec: {copies: "${size}", etcd: "${version}"}}
change:
  size: {spec: {copies: "${size}"}}
read: {wanted: object.spec.copies, version: object.spec.etcd, ready: object.status.up}
pods: pod.metadata.labels.store == name
