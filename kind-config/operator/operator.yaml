# The operator in its own namespace: service account, roles, deployment, and how it is watched.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-operator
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
kind: ClusterRoleBinding
metadata:
  name: etcd-operator
  labels: {app.kubernetes.io/name: etcd-operator}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-operator
subjects:
  - kind: ServiceAccount
    name: etcd-operator
    namespace: etcd-operator-system
---
# One operator acts, the other stands by: it holds nothing and asks for nothing but the lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-operator-leader-election
  namespace: etcd-operator-system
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
  name: etcd-operator-leader-election
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd-operator-leader-election
subjects:
  - kind: ServiceAccount
    name: etcd-operator
    namespace: etcd-operator-system
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etcd-operator
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      serviceAccountName: etcd-operator
      terminationGracePeriodSeconds: 15
      nodeSelector: {kubernetes.io/os: linux}
      affinity:
        podAntiAffinity: # the loss of one node should not take both
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: etcd-operator}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: operator
          image: etcd-operator:dev
          imagePullPolicy: IfNotPresent
          command: [/operator] # also for images without an entry point
          args: [run]
          env:
            - name: POD_NAME # who it is in the lease
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: LEASE_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: HTTP_ADDRESS, value: "[::]:8080"}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe: # the process alone: a restart does not mend an API server
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 2
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  maxUnavailable: 1
  # Neither replica is ready while the API server is away, or a definition is missing: that is to hold up no drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: etcd-operator}
---
apiVersion: v1
kind: Service
metadata:
  name: etcd-operator-metrics
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  selector: {app.kubernetes.io/name: etcd-operator}
  ports:
    - {name: http, port: 8080, targetPort: http}
