# Member certificates issued by cert-manager. If you already have an issuer, you need only the EtcdCluster.
# Requires a real cert-manager: the simulator has no self-signed Issuers.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-ca
spec:
  isCA: true
  commonName: etcd-ca
  secretName: etcd-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: etcd-ca
spec:
  ca: {secretName: etcd-ca}
---
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  size: 3
  version: 3.6.18
  tls:
    issuerRef: {name: etcd-ca}
  storage: {size: 8Gi}
