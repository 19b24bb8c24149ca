# Values for the Apache APISIX chart that use the cluster `demo` (cluster.yaml) instead of Bitnami's etcd:
#   helm install apisix apisix/apisix -f apisix-values.yaml
# APISIX uses etcd's JSON gateway, for which the Secret has a separate certificate.
etcd:
  enabled: false
  prefix: /apisix
  auth:
    tls:
      enabled: true
      existingSecret: demo-client-tls
      certFilename: json.crt
      certKeyFilename: json.key
      sni: demo-client.default.svc
externalEtcd:
  host:
    - https://demo-client.default.svc:2379
  user: "" # if the cluster has EtcdUsers, set a user with a password: see docs/operator/users.md
apisix:
  ssl:
    enabled: true # otherwise APISIX does not load the CA certificate
    existingCASecret: demo-client-tls
    certCAFilename: ca.crt
