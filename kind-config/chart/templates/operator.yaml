{{- /* Without shards, one entry with an empty name stands for the only Deployment. */}}
{{- $shards := .Values.shards | default (list (dict "name" "")) }}
{{- range $shard := $shards }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "etcd-operator.name" $ }}{{ with $shard.name }}-{{ . }}{{ end }}
  namespace: {{ $.Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  replicas: {{ $.Values.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-operator
      {{- with $shard.name }}
      etcd.etcd.io/shard: {{ quote . }}
      {{- end }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etcd-operator
        {{- with $shard.name }}
        etcd.etcd.io/shard: {{ quote . }}
        {{- end }}
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ include "etcd-operator.port" $ | quote }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "etcd-operator.account" $ }}
      imagePullSecrets: {{ include "etcd-operator.pullSecrets" $ }}
      terminationGracePeriodSeconds: 15
      priorityClassName: {{ toJson $.Values.priorityClassName }}
      nodeSelector: {{ toJson $.Values.nodeSelector }}
      tolerations: {{ toJson $.Values.tolerations }}
      affinity: {{ toJson $.Values.affinity }}
      topologySpreadConstraints: {{ toJson $.Values.topologySpreadConstraints }}
      securityContext: {{ toJson $.Values.podSecurityContext }}
      containers:
        - name: operator
          image: {{ include "etcd-operator.image" $ | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [/operator] # supports images without an entrypoint
          args: [run]
          env:
            - name: POD_NAME # holder identity for leader election
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE # the clusters' NetworkPolicies admit the operator only from this namespace
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: LEASE_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with include "etcd-operator.namespaces" $ | fromJsonArray | join "," }}
            - {name: WATCH_NAMESPACE, value: {{ . | quote }}}
            {{- end }}
            - {name: AGENT_IMAGE, value: {{ include "etcd-operator.image" $ | quote }}}
            - {name: AGENT_PULL_POLICY, value: "{{ $.Values.image.pullPolicy }}"}
            - {name: HTTP_ADDRESS, value: "{{ $.Values.httpAddress }}"}
            - {name: CLUSTER_DOMAIN, value: "{{ $.Values.clusterDomain }}"}
            - {name: LOG_FORMAT, value: "{{ $.Values.logFormat }}"}
            {{- with $.Values.restricted }}
            - {name: RESTRICTED, value: {{ . | quote }}}
            {{- end }}
            {{- with $.Values.allowedServiceAccounts }}
            - {name: ALLOWED_SERVICE_ACCOUNTS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with $.Values.allowedIssuers }}
            - {name: ALLOWED_ISSUERS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with $.Values.allowedJoinTargets }}
            - {name: ALLOWED_JOIN_TARGETS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with $.Values.rolloutWidth }}
            - {name: ROLLOUT_WIDTH, value: {{ int . | quote }}}
            {{- end }}
            {{- with $.Values.rolloutMaxFailures }}
            - {name: ROLLOUT_MAX_FAILURES, value: {{ int . | quote }}}
            {{- end }}
            {{- with $.Values.maxConcurrentBackups }}
            - {name: MAX_CONCURRENT_BACKUPS, value: {{ int . | quote }}}
            {{- end }}
            {{- with $shard.name }}
            - {name: SHARD, value: {{ . | quote }}}
            {{- end }}
            {{- with $shard.clusterSelector }}
            - {name: CLUSTER_SELECTOR, value: {{ . | quote }}}
            {{- end }}
            {{- with $shard.namespaceSelector }}
            - {name: NAMESPACE_SELECTOR, value: {{ . | quote }}}
            {{- end }}
            {{- with $.Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: {{ include "etcd-operator.port" $ }}}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe: # checks only the process: a restart cannot fix an API server outage
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 2
          securityContext: {{ toJson $.Values.securityContext }}
          resources: {{ toJson $.Values.resources }}
{{- end }}
{{- if .Values.podDisruptionBudget.enabled }}
{{- range $shard := $shards }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etcd-operator.name" $ }}{{ with $shard.name }}-{{ . }}{{ end }}
  namespace: {{ $.Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  maxUnavailable: {{ $.Values.podDisruptionBudget.maxUnavailable }}
  # Neither replica is ready while the API server is unreachable or a CRD is missing. That must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    {{- if $shard.name }}
    matchLabels: {app.kubernetes.io/name: etcd-operator, etcd.etcd.io/shard: {{ quote $shard.name }}}
    {{- else }}
    matchLabels: {app.kubernetes.io/name: etcd-operator}
    {{- end }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcd-operator.name" . }}-metrics
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  selector: {app.kubernetes.io/name: etcd-operator}
  ports:
    - {name: http, port: 8080, targetPort: http}
