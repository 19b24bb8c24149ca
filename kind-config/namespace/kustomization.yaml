# Only the namespace. Deleting it deletes every etcd cluster in it, including the volumes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
