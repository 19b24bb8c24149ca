image:
  repository: etcd-operator
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent

# Image pull Secrets: [{name: my-registry}]
imagePullSecrets: []

# Usually set by a parent chart. Neither applies to the etcd image, which each EtcdCluster names in spec.image.
global:
  imageRegistry: "" # replaces the registry of image.repository
  imagePullSecrets: [] # added to imagePullSecrets: [my-registry] or [{name: my-registry}]

# One replica is elected leader; the others are on standby. With shards, this is the number per shard.
replicas: 2

# Manage clusters only in the release namespace, with permissions only there.
namespaced: false

# Manage clusters only in these namespaces, with permissions only there.
watchNamespaces: []

# Restricted mode rejects privileged pod fields, externalIPs, and any ServiceAccounts and issuers that are not
# listed here. Those two lists have no effect without it. See docs/operator/multi-tenancy.md.
restricted: false
allowedServiceAccounts: [] # NAME or NAMESPACE/NAME
allowedIssuers: [] # NAME, KIND/NAME or Issuer/*
allowedJoinTargets: [] # hosts outside its namespace that a cluster may join: HOST, *.SUFFIX or "*"

# After an operator upgrade: how many clusters restart their members at once, and how many clusters with a failed
# restart halt the rollout.
rolloutWidth: 4
rolloutMaxFailures: 1

# How many scheduled backups run at once.
maxConcurrentBackups: 64

# Divides the clusters among several Deployments, by label selectors in kubectl's syntax. A cluster that no shard selects
# is not managed: see docs/operator/multi-tenancy.md.
# Example: [{name: a, clusterSelector: "shard!=b"}, {name: b, clusterSelector: "shard=b", namespaceSelector: ""}]
shards: []

# DNS domain of the Kubernetes cluster. Detected automatically if empty.
clusterDomain: ""

# text or json
logFormat: text

# Listen address for metrics and probes, on IPv4 and IPv6. If the nodes' kernel has no IPv6, use 0.0.0.0:8080.
httpAddress: "[::]:8080"

# Extra environment variables: [{name: RUST_LOG, value: debug}]
env: []

resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 512Mi}

# Prometheus and Grafana integration. podMonitors and alerts require the Prometheus operator. kube-prometheus-stack selects
# only objects that have its release label: labels: {release: monitoring}
monitoring:
  podMonitors: false # for the operator and for the members of all clusters
  alerts: false
  dashboard: false # a ConfigMap with the label grafana_dashboard
  namespace: "" # defaults to the release namespace
  labels: {}

# Restricts who can read the operator's metrics, which name every tenant's clusters.
networkPolicy:
  enabled: true
  metricsFrom: [] # as in ingress.from; defaults to the release namespace, and monitoring.namespace or else "monitoring"

# Replaces etcd-operator in the names of all objects.
fullnameOverride: ""

serviceAccount:
  create: true
  name: "" # defaults to the name of the other objects
  annotations: {}

podLabels: {}
podAnnotations: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Pod scheduling and priority.
nodeSelector: {kubernetes.io/os: linux}
tolerations: []
priorityClassName: ""
topologySpreadConstraints: []
affinity:
  podAntiAffinity: # so that one node failure does not stop both replicas
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app.kubernetes.io/name: etcd-operator}

# Pod and container security contexts. OpenShift assigns user IDs, so there set podSecurityContext: {runAsUser: null, runAsGroup: null}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
