# A statically bootstrapped three-member cluster without an operator. This is the baseline for
# cluster creation time.
apiVersion: v1
kind: Service
metadata: {name: static}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: static}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: static}
spec:
  replicas: 3
  serviceName: static
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: static}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  template:
    metadata: {labels: {app: static}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: etcd
        image: gcr.io/etcd-development/etcd:v3.5.21
        env:
        - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        command:
        - etcd
        - --name=$(NAME)
        - --data-dir=/data/etcd
        - --initial-cluster-state=new
        - --initial-cluster=static-0=http://static-0.static:2380,static-1=http://static-1.static:2380,static-2=http://static-2.static:2380
        - --initial-advertise-peer-urls=http://$(NAME).static:2380
        - --advertise-client-urls=http://$(NAME).static:2379
        - --listen-peer-urls=http://0.0.0.0:2380
        - --listen-client-urls=http://0.0.0.0:2379
        - --listen-metrics-urls=http://0.0.0.0:2381
        readinessProbe: {httpGet: {path: /health, port: 2381}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
