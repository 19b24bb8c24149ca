{{- /* Rejects duplicate shard names, and lets shards with a namespaceSelector watch namespaces. */}}
{{- $names := list }}
{{- $selects_namespaces := false }}
{{- range .Values.shards }}
{{- if has .name $names }}
{{- fail (printf "shards: the name %s is used twice" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- $selects_namespaces = or $selects_namespaces .namespaceSelector }}
{{- end }}
{{- if $selects_namespaces }}
{{- /* With watchNamespaces there can be several releases, so the name includes the release namespace. */}}
{{- $name := printf "%s-namespaces-%s" (include "etcd-operator.name" .) .Release.Namespace }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: etcd-operator}
rules:
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: etcd-operator}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "etcd-operator.account" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
