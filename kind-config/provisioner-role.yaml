# Lets Kind's local-path provisioner remove a PVC's `selected-node` annotation, as CSI provisioners do.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: local-path-reschedule
rules:
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: local-path-reschedule
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: local-path-reschedule
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:serviceaccounts:local-path-storage
