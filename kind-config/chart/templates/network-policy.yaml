{{- /* The metrics name every tenant's clusters. Kubernetes always admits the kubelet's probes. */}}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if dig "enabled" true $policy }}
{{- $namespace := dict "kubernetes.io/metadata.name" (.Values.monitoring.namespace | default "monitoring") }}
{{- $default := list (dict "podSelector" dict) (dict "namespaceSelector" (dict "matchLabels" $namespace)) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "etcd-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: etcd-operator}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
      from: {{ $policy.metricsFrom | default $default | toJson }}
{{- end }}
