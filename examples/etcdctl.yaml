# Runs etcdctl with the client certificate of the TLS cluster `demo`:
#   kubectl apply -f etcdctl.yaml
#   kubectl exec etcdctl -- etcdctl endpoint status --cluster -w table
# An application mounts the Secret in the same way.
apiVersion: v1
kind: Pod
metadata:
  name: etcdctl
spec:
  containers:
    - name: etcdctl
      image: gcr.io/etcd-development/etcd:v3.6.18
      command: [etcdctl, watch, /nothing] # keeps the pod running: the image has no shell
      env:
        - {name: ETCDCTL_ENDPOINTS, value: "https://demo-client:2379"}
        - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
        - {name: ETCDCTL_CERT, value: /tls/tls.crt}
        - {name: ETCDCTL_KEY, value: /tls/tls.key}
      volumeMounts:
        - {name: tls, mountPath: /tls}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes:
    - name: tls
      secret: {secretName: demo-client-tls}
