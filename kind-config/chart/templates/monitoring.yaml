{{- /* Renders the objects of kind-config/alerts.yaml and etcd-alerts.yaml in the namespace configured for this release. */}}
{{- $monitoring := .Values.monitoring }}
{{- $namespace := $monitoring.namespace | default .Release.Namespace }}
{{- $labels := merge (dict "app.kubernetes.io/name" "etcd-operator") $monitoring.labels }}
{{- $watched := include "etcd-operator.namespaces" . | fromJsonArray }}
{{- range $file := list "files/alerts.yaml" "files/etcd-alerts.yaml" }}
{{- range $document := splitList "\n---\n" ($.Files.Get $file) }}
{{- $object := fromYaml $document }}
{{- $is_monitor := eq $object.kind "PodMonitor" }}
{{- if ternary $monitoring.podMonitors $monitoring.alerts $is_monitor }}
{{- $of_members := eq $object.metadata.name "etcd-members" }}
{{- $name := include "etcd-operator.name" $ | printf (ternary "%s-members" "%s" $of_members) }}
{{- $_ := set $object "metadata" (dict "name" $name "namespace" $namespace "labels" $labels) }}
{{- if and $is_monitor (not $of_members) }}
{{- $_ := set $object.spec "namespaceSelector" (dict "matchNames" (list $.Release.Namespace)) }}
{{- else if and $is_monitor (first $watched) }}
{{- $_ := set $object.spec "namespaceSelector" (dict "matchNames" $watched) }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "etcd-operator.name" . }}-dashboard
  namespace: {{ $namespace }}
  labels: {{ merge (dict "grafana_dashboard" "1") $labels | toJson }}
data:
  etcd-operator.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
