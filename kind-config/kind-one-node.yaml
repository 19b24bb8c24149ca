# A single node for both the control plane and workloads.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: etcd
nodes:
  - role: control-plane
