# Installs the operator for all namespaces. Its own namespace must already exist:
#   kubectl apply --server-side -k kind-config/namespace     # only the first time
#   kubectl apply --server-side -k kind-config
# To uninstall and keep all etcd clusters: kubectl delete -k kind-config
# The namespace and the CRDs are omitted, because deleting them also deletes etcd clusters. The operator installs
# the CRDs itself.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - all-namespaces
