# An operator that watches only its own namespace and has no permissions outside it. An administrator
# installs the CRDs and creates the namespace (kind-config/namespace); then:
#   kubectl apply --server-side -k kind-config/namespaced
# To remove it and keep all etcd clusters: kubectl delete -k kind-config/namespaced
# To use another namespace, change `namespace` below.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: etcd-operator-system
resources:
  - ../operator
patches:
  # The same rules, in one namespace.
  - target: {kind: ClusterRole, name: etcd-operator}
    options: {allowKindChange: true}
    patch: |-
      - {op: replace, path: /kind, value: Role}
  - target: {kind: ClusterRoleBinding, name: etcd-operator}
    options: {allowKindChange: true}
    patch: |-
      - {op: replace, path: /kind, value: RoleBinding}
      - {op: replace, path: /roleRef/kind, value: Role}
  - target: {kind: Deployment, name: etcd-operator}
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: WATCH_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
