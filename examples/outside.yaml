# A cluster for clients outside Kubernetes, which connect to a DNS name that you point at the load balancer.
# Copy the Secret `demo-client-tls` to the clients. Only the client port is exposed.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 3
  version: 3.6.18
  tls:
    dnsNames: [etcd.example.org]
  storage: {size: 8Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: demo-outside
spec:
  type: LoadBalancer # or NodePort
  selector: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}
  ports:
    - {name: client, port: 2379}
