# A DataStore for Kamaji (https://kamaji.clastix.io), which hosts Kubernetes control planes: kubectl apply -n kamaji-system
# Kamaji signs a certificate for each control plane, so it needs the private key of a CA that the members
# trust. Requires cert-manager.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: self-signed
  namespace: kamaji-system
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: kamaji-etcd-ca
  namespace: kamaji-system
spec:
  isCA: true
  commonName: kamaji-etcd-ca
  secretName: kamaji-etcd-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: kamaji-etcd-ca
  namespace: kamaji-system
spec:
  ca: {secretName: kamaji-etcd-ca}
---
# Kamaji uses this certificate to create etcd users and roles.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: kamaji-etcd-root
  namespace: kamaji-system
spec:
  commonName: root
  secretName: kamaji-etcd-root
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {name: kamaji-etcd-ca}
---
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: kamaji
  namespace: kamaji-system
spec:
  size: 3
  version: 3.6.18
  tls:
    issuerRef: {name: kamaji-etcd-ca}
    trustIssuerForClients: true
  storage: {size: 20Gi}
---
# Enables etcd authentication, which isolates the control planes from each other.
apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdUser
metadata:
  name: keeps-authentication-on
  namespace: kamaji-system
spec:
  clusterRef: {name: kamaji}
---
apiVersion: kamaji.clastix.io/v1alpha1
kind: DataStore
metadata:
  name: etcd-operator
spec:
  driver: etcd
  endpoints:
    - kamaji-client.kamaji-system.svc:2379
  tlsConfig:
    certificateAuthority:
      certificate:
        secretReference: {name: kamaji-etcd-ca, namespace: kamaji-system, keyPath: tls.crt}
      privateKey:
        secretReference: {name: kamaji-etcd-ca, namespace: kamaji-system, keyPath: tls.key}
    clientCertificate:
      certificate:
        secretReference: {name: kamaji-etcd-root, namespace: kamaji-system, keyPath: tls.crt}
      privateKey:
        secretReference: {name: kamaji-etcd-root, namespace: kamaji-system, keyPath: tls.key}
