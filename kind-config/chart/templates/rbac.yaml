{{- /* A test checks that these rules match kind-config/operator. */}}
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
    verbs: [get, list, watch, create, delete] # create and delete: temporary clusters for restore tests
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters/status]
    verbs: [patch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters/finalizers] # to own objects with blockOwnerDeletion
    verbs: [update]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups]
    verbs: [get, list, watch, create, patch, delete] # deleted together with the stored backup
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups/status]
    verbs: [patch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdbackups/finalizers] # to own backup pods
    verbs: [update]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdusers]
    verbs: [get, list, watch]
  - apiGroups: [etcd.etcd.io]
    resources: [etcdusers/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete] # delete: to change the immutable volume claim template
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices] # to see that a member has left the client Service
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [secrets] # generated and user-provided certificates
    verbs: [get, list, watch, create, patch] # list and watch are optional and avoid polling: see SECURITY.md
  - apiGroups: [cert-manager.io]
    resources: [certificates] # used when spec.tls.issuerRef is set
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
    verbs: [get, list, watch, create, patch, delete] # create: backup and volume-seeding pods, and dry runs of member pods to report rejections
  - apiGroups: [""]
    resources: [pods/eviction] # restarts use eviction to respect the PodDisruptionBudget, like a drain
    verbs: [create]
  - apiGroups: [""]
    resources: [persistentvolumes] # to find volumes whose node is gone, and to retain the other members' volumes in a recovery
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [nodes] # to check that a volume's node exists and is schedulable
    verbs: [get, list]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [create] # create cannot be restricted by resourceNames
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
    resources: [leases] # all of them: taking over the clusters of a removed shard needs that shard's Lease
    verbs: [create, get, update]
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
