image:
  repository: etcd-operator
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent

# Names of Secrets for the image's registry: [{name: my-registry}]
imagePullSecrets: []

# Usually set by a parent chart. Neither applies to the etcd image, which each EtcdCluster names in spec.image.
global:
  imageRegistry: "" # replaces the registry of image.repository
  imagePullSecrets: [] # added to imagePullSecrets: [my-registry] or [{name: my-registry}]

# One acts, the others stand by.
replicas: 2

# Look after clusters in the release's namespace only, with rights in it only.
namespaced: false

# Look after clusters in these namespaces only, with rights in them only.
watchNamespaces: []

# DNS domain of the Kubernetes cluster; found out when left empty.
clusterDomain: ""

# text or json
logFormat: text

# Where metrics and probes are served, on IPv4 and IPv6. On nodes whose kernel has no IPv6: 0.0.0.0:8080
httpAddress: "[::]:8080"

# More environment variables: [{name: RUST_LOG, value: debug}]
env: []

resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}

# What Prometheus and Grafana find. The first two need the Prometheus operator. kube-prometheus-stack looks only at what
# has the label of its own release: labels: {release: monitoring}
monitoring:
  podMonitors: false # of the operator, and of the members of all clusters
  alerts: false
  dashboard: false # a ConfigMap with the label grafana_dashboard
  namespace: "" # that of the release
  labels: {}

# Name of all objects in place of etcd-operator.
fullnameOverride: ""

serviceAccount:
  create: true
  name: "" # as the other objects
  annotations: {}

podLabels: {}
podAnnotations: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Where the pods run, and who gives way to whom.
nodeSelector: {kubernetes.io/os: linux}
tolerations: []
priorityClassName: ""
topologySpreadConstraints: []
affinity:
  podAntiAffinity: # the loss of one node should not take both
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app.kubernetes.io/name: etcd-operator}

# Of the pod and of its container. OpenShift assigns users itself: podSecurityContext: {runAsUser: null, runAsGroup: null}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
