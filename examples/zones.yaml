# Five members across three zones, one per node. The cluster survives the loss of a zone or of any two nodes.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 5
  version: 3.6.18
  tls: {}
  storage:
    size: 20Gi
    storageClassName: fast # SSDs, provisioned in the pod's zone (volumeBindingMode: WaitForFirstConsumer)
  resources:
    requests: {cpu: "1", memory: 4Gi}
    limits: {memory: 4Gi}
  podTemplate:
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor # a tainted node in another zone must not count as an empty zone
        labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}
