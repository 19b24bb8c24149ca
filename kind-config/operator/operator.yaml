# The operator's ServiceAccount, RBAC roles, Deployment, PDB, and the metrics' Service and NetworkPolicy.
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
# Leader election. The standby replica keeps no state and accesses only the Lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-operator-leader-election
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases] # all of them: taking over the clusters of a removed shard needs that shard's Lease
    verbs: [create, get, update]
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
        podAntiAffinity: # so that one node failure does not stop both replicas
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
          command: [/operator] # supports images without an entrypoint
          args: [run]
          env:
            - name: POD_NAME # holder identity for leader election
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE # the clusters' NetworkPolicies admit the operator only from this namespace
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: LEASE_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: HTTP_ADDRESS, value: "[::]:8080"}
          ports:
            - {name: http, containerPort: 8080}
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
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 512Mi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  maxUnavailable: 1
  # Neither replica is ready while the API server is unreachable or a CRD is missing. That must not block a drain.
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
---
# The metrics name every tenant's clusters. Kubernetes always admits the kubelet's probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
  labels: {app.kubernetes.io/name: etcd-operator}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: etcd-operator}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
