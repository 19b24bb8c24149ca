# A cluster for production: three members in three zones, mTLS, and continuous, encrypted backups with a weekly restore
# test. Check the rest of docs/operator/production.md too.
#   kubectl create secret generic backup-store --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   age-keygen -o key.txt        # keep a copy outside this Kubernetes cluster: you cannot restore without it
#   kubectl create secret generic backup-key --from-file=key.txt
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 3
  version: 3.6.18
  tls: {}
  storage:
    size: 20Gi
    storageClassName: fast # SSDs, with allowVolumeExpansion: true and volumeBindingMode: WaitForFirstConsumer
    retentionPolicy: Retain
  resources:
    requests: {cpu: "1", memory: 4Gi}
    limits: {memory: 4Gi}
  podTemplate:
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor # a dead node must not count as an empty zone
        labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}
    affinity:
      podAntiAffinity: # replacing a member or volume needs a fourth node
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}
  backup:
    store:
      s3:
        bucket: my-backups
        prefix: etcd
        region: eu-central-1
        credentialsSecretRef: {name: backup-store}
    schedule: "0 */6 * * *"
    continuous: {}
    compression: Zstd
    encryption:
      recipients: [YOUR-PUBLIC-KEY] # age-keygen -y key.txt
    identitySecretRef: {name: backup-key}
    drill: "0 3 * * 0"
