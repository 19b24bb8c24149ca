# The operator's namespace. It is kept out of the manifests that uninstall the operator, because deleting it deletes every
# etcd cluster in it. The annotations stop Argo CD and Flux from pruning it for the same reason.
apiVersion: v1
kind: Namespace
metadata:
  name: etcd-operator-system
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    pod-security.kubernetes.io/enforce: restricted
