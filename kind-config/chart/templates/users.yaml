{{- if not (or .Values.namespaced .Values.watchNamespaces) }}
# Grants the built-in `view`, `edit` and `admin` roles access to the operator's custom resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-operator-edit
  labels:
    app.kubernetes.io/name: etcd-operator
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters, etcdclusters/scale, etcdbackups, etcdusers]
    verbs: [create, delete, deletecollection, get, list, patch, update, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-operator-view
  labels:
    app.kubernetes.io/name: etcd-operator
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [etcd.etcd.io]
    resources: [etcdclusters, etcdclusters/scale, etcdclusters/status, etcdbackups, etcdbackups/status, etcdusers, etcdusers/status]
    verbs: [get, list, watch]
{{- end }}
