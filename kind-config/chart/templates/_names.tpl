{{/* The watched namespaces, as a JSON array; "" means all namespaces. Each gets its own set of roles. */}}
{{- define "etcd-operator.namespaces" -}}
{{- $one := ternary .Release.Namespace "" .Values.namespaced -}}
{{- .Values.watchNamespaces | default (list $one) | uniq | toJson -}}
{{- end }}

{{/* The name of all objects. Labels do not change, because the clusters' NetworkPolicies admit the operator by label. */}}
{{- define "etcd-operator.name" -}}
{{- .Values.fullnameOverride | default "etcd-operator" | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "etcd-operator.account" -}}
{{- .Values.serviceAccount.name | default (include "etcd-operator.name" .) -}}
{{- end }}

{{/* The port of httpAddress. */}}
{{- define "etcd-operator.port" -}}
{{- splitList ":" .Values.httpAddress | last -}}
{{- end }}

{{/*
The image of the operator and its agent pods. global.imageRegistry replaces the registry of image.repository: the first
path component, if it has a dot or a port or is localhost.
*/}}
{{- define "etcd-operator.image" -}}
{{- $repository := .Values.image.repository -}}
{{- $registry := (.Values.global | default dict).imageRegistry | default "" | trimSuffix "/" -}}
{{- if and $registry (not (hasPrefix (print $registry "/") $repository)) -}}
{{- $repository = print $registry "/" (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") -}}
{{- end -}}
{{- $repository }}:{{ .Values.image.tag | default .Chart.AppVersion -}}
{{- end }}

{{/* global.imagePullSecrets, whose entries are names or {name: NAME}, followed by imagePullSecrets, as a JSON array. */}}
{{- define "etcd-operator.pullSecrets" -}}
{{- $global := (.Values.global | default dict).imagePullSecrets | default list -}}
{{- $secrets := list -}}
{{- range concat $global (.Values.imagePullSecrets | default list) -}}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) -}}
{{- end -}}
{{- $secrets | uniq | toJson -}}
{{- end }}
