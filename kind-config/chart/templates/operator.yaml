apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "etcd-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  replicas: {{ .Values.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etcd-operator
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ include "etcd-operator.port" . | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "etcd-operator.account" . }}
      imagePullSecrets: {{ include "etcd-operator.pullSecrets" . }}
      terminationGracePeriodSeconds: 15
      priorityClassName: {{ toJson .Values.priorityClassName }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity: {{ toJson .Values.affinity }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      containers:
        - name: operator
          image: {{ include "etcd-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/operator] # supports images without an entrypoint
          args: [run]
          env:
            - name: POD_NAME # holder identity for leader election
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: LEASE_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with include "etcd-operator.namespaces" $ | fromJsonArray | join "," }}
            - {name: WATCH_NAMESPACE, value: {{ . | quote }}}
            {{- end }}
            - {name: AGENT_IMAGE, value: {{ include "etcd-operator.image" . | quote }}}
            - {name: AGENT_PULL_POLICY, value: "{{ .Values.image.pullPolicy }}"}
            - {name: HTTP_ADDRESS, value: "{{ .Values.httpAddress }}"}
            - {name: CLUSTER_DOMAIN, value: "{{ .Values.clusterDomain }}"}
            - {name: LOG_FORMAT, value: "{{ .Values.logFormat }}"}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: {{ include "etcd-operator.port" . }}}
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
          securityContext: {{ toJson .Values.securityContext }}
          resources: {{ toJson .Values.resources }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etcd-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # Neither replica is ready while the API server is unreachable or a CRD is missing. That must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: etcd-operator}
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
