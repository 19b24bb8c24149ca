{{- /* The rules are those of kind-config/operator; a test compares. */}}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "etcd-operator.account" . }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- end }}
{{- range $namespace := include "etcd-operator.namespaces" . | fromJsonArray }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $namespace }}Role{{ else }}ClusterRole{{ end }}
metadata:
  name: {{ include "etcd-operator.name" $ }}
  {{- if $namespace }}
  namespace: {{ $namespace }}
  {{- end }}
  labels: {app.kubernetes.io/name: etcd-operator}
rules:
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters]
    verbs: [get, list, watch, create, delete] # clusters in which backups are proven
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters/status]
    verbs: [patch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters/finalizers] # to own objects with blockOwnerDeletion
    verbs: [update]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups]
    verbs: [get, list, watch, create, patch, delete] # deleted with what they stand for
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups/status]
    verbs: [patch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups/finalizers] # to own their pods
    verbs: [update]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdusers]
    verbs: [get, list, watch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdusers/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [secrets] # certificates: the clusters' own, and those that users name; never listed
    verbs: [get, create, patch]
  - apiGroups: [cert-manager.io]
    resources: [certificates] # where spec.tls.issuerRef asks for one
    verbs: [get, create, patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete] # created for backups and to seed volumes; of members only as a dry run: what Kubernetes refuses is told
  - apiGroups: [""]
    resources: [pods/eviction] # a restart asks the disruption budget, as a drain does
    verbs: [create]
  - apiGroups: [""]
    resources: [persistentvolumes] # whose machine is gone; a recovery keeps those of the others
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [nodes] # whether a volume's machine is there, and open to new pods
    verbs: [get, list]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [create] # a name cannot be given for a create
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [etcdclusters.etcd.etcd.io, etcdbackups.etcd.etcd.io, etcdusers.etcd.etcd.io]
    verbs: [get, patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $namespace }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ include "etcd-operator.name" $ }}
  {{- if $namespace }}
  namespace: {{ $namespace }}
  {{- end }}
  labels: {app.kubernetes.io/name: etcd-operator}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ if $namespace }}Role{{ else }}ClusterRole{{ end }}
  name: {{ include "etcd-operator.name" $ }}
subjects:
  - kind: ServiceAccount
    name: {{ include "etcd-operator.account" $ }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "etcd-operator.name" . }}-leader-election
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create] # a name cannot be given for a create
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [etcd-operator]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "etcd-operator.name" . }}-leader-election
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "etcd-operator.name" . }}-leader-election
subjects:
  - kind: ServiceAccount
    name: {{ include "etcd-operator.account" . }}
    namespace: {{ .Release.Namespace }}
