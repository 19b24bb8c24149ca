# Every input that the unscripted generator gives the operator. `table.rs` describes the keys of a row.
# A test fails when a CRD field or a documented annotation has neither a row nor an exemption here.

# Keyed by path under `spec`. A row with child rows is a group: its rules apply to all of them.
fields:
  size: {valid: [3, 3, 3, 3, 3, 3, 3, 1, 1, 1, 1, 5, 5, 2, 0], invalid: [12], odds: 1, required: true}
  version:
    valid: ["3.5.21", "3.5.26", "3.5.26", "3.6.16", "3.6.18", "3.7.5"]
    invalid: ["3.4.30", "latest"]
    odds: 0.65
    required: true
  image: {valid: ["quay.io/coreos/etcd", "registry.example.org:5000/mirror/etcd"]}
  defragmentation: {valid: [Automatic, Disabled], invalid: [Weekly], latent: true}
  replaceMemberAfter: {valid: [2m, 10m, Never], invalid: [soon], latent: true}
  resources.limits: {valid: [{memory: 512Mi}, {memory: 1Gi, cpu: "2"}], invalid: [{memory: plenty}], odds: 0.2}
  resources.requests: {valid: [{memory: 128Mi}, {cpu: 100m, memory: 256Mi}, {memory: 9Gi}]}

  storage.size: {valid: [1Gi, 2Gi, 8Gi], invalid: ["0"], odds: 0.15, required: true}
  storage.retentionPolicy: {valid: [Retain, Delete, Delete], invalid: [Archive], odds: 0.2, required: true, latent: true}
  storage.storageClassName: {valid: [standard, standard, fast], invalid: [fsat], prepare: [storage-class], odds: 0.1, latent: true}
  storage.metadata.labels: {valid: [{cost-center: "42"}, {cost-center: "7"}], latent: true}
  storage.metadata.annotations:
    valid: [{example.org/owner: platform}]
    invalid: [{argocd.argoproj.io/sync-options: Prune=true}]
    latent: true

  options.autoCompactionMode: {valid: [periodic, revision], invalid: [hourly], latent: true}
  options.autoCompactionRetention: {valid: ["0", "50", 1m], invalid: [often], odds: 0.1}
  options.compactHashCheck: {valid: [true, false], latent: true}
  options.electionTimeoutMs: {valid: [1500, 2000], invalid: [100]}
  options.heartbeatIntervalMs: {valid: [50, 150], invalid: [5000]}
  options.flags:
    valid:
      - {warning-apply-duration: 200ms, corrupt-check-time: 2m}
      - {corrupt-check-time: 30s}
      - {compact-hash-check-time: 20s, snapshot-catchup-entries: "10"}
      - {watch-progress-notify-interval: 5s, tls-min-version: TLS1.3}
    invalid: [{initial-cluster-state: new}, {no-such-flag: "1"}]
    odds: 0.25
  options.logLevel: {valid: [debug, warn], invalid: [verbose]}
  options.maxRequestBytes: {valid: [2097152, 10485760]}
  options.maxTxnOps: {valid: [256, 1024]}
  options.quotaBackendBytes: {valid: [134217728, 201326592]}
  options.snapshotCount: {valid: [100, 5000], invalid: [50], odds: 0.1}

  # A closed maintenance window affects every other edit, so many seeds have one.
  maintenance: {valid: [{}], odds: 0.5, latent: true}
  maintenance.windows:
    valid:
      - []
      - [{schedule: "0 2 1 7 *", duration: 4h, timeZone: Europe/Berlin}]
      - [{schedule: "*/5 * * * *", duration: 2m}]
    invalid: [[{schedule: at night, duration: 4h}], [{schedule: "0 2 * * 6", duration: 4h, timeZone: Mars/Olympus}]]
    odds: 0.1
    latent: true

  tls: {valid: [{}], odds: 0.45}
  tls.mode: {valid: [Required, Preferred, Disabled], invalid: [Sometimes], odds: 0.15, latent: true}
  tls.clientCertificates: {valid: [true, false], latent: true}
  tls.dnsNames: {valid: [[etcd.example.org], [etcd.example.org, 192.0.2.7]], latent: true}
  tls.clientSecretMetadata.labels: {valid: [{replicate: "true"}], odds: 0.02, latent: true}
  tls.clientSecretMetadata.annotations: {valid: [{example.org/copy-to: shop}], odds: 0.02, latent: true}
  tls.trustIssuerForClients: {valid: [true, false], odds: 0.03, latent: true}
  tls.trustJoinedCAForClients: {valid: [true, false], odds: 0.01, latent: true}
  tls.issuerRef: {needs: [tls.issuerRef.name], excludes: [tls.secretRef], latent: true}
  tls.issuerRef.name: {valid: [company], prepare: [issuer], odds: 0.03, latent: true}
  tls.issuerRef.kind: {valid: [Issuer], odds: 0.01, latent: true}
  tls.issuerRef.group: {valid: [cert-manager.io], odds: 0.01, latent: true}
  tls.secretRef.name: {valid: [server-certificate], prepare: [issuer, server-certificate], odds: 0.03, latent: true}

  networkPolicy: {valid: [{}], odds: 0.03}
  networkPolicy.clientsFrom:
    valid: [[{ipBlock: {cidr: 0.0.0.0/0}}], [{podSelector: {}}, {ipBlock: {cidr: 0.0.0.0/0}}]]
    opaque: true
  networkPolicy.metricsFrom:
    valid: [[{namespaceSelector: {matchLabels: {team: monitoring}}}]]
    opaque: true

  commonMetadata.labels:
    valid: [{cost-center: "1"}, {cost-center: "2", example.org/stage: test}]
    invalid: [{app.kubernetes.io/name: other}, {team: "shop and billing"}]
  commonMetadata.annotations: {valid: [{example.org/contact: platform}]}

  clientService.metadata.labels: {valid: [{team: shop}, {team: billing, tier: data}]}
  clientService.metadata.annotations: {valid: [{example.org/scheme: internal}]}
  clientService.spec:
    valid: [{type: LoadBalancer}, {type: NodePort}, {sessionAffinity: ClientIP}]
    invalid: [{selector: {app: other}}]

  podTemplate.metadata.labels:
    valid: [{team: shop}, {team: billing, tier: data}]
    invalid: [{app.kubernetes.io/instance: other}]
  podTemplate.metadata.annotations: {valid: [{example.org/scrape: "true"}, {example.org/scrape: "false"}]}
  podTemplate.affinity.nodeAffinity:
    valid:
      - {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]}}
    opaque: true
  podTemplate.affinity.podAntiAffinity:
    valid:
      - {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}}]}
    odds: 0.15
    opaque: true
  podTemplate.affinity.podAffinity:
    valid:
      - {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 10, podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: shop}}}}]}
    odds: 0.01
    opaque: true
  podTemplate.imagePullSecrets: {valid: [[{name: registry}]]}
  podTemplate.nodeSelector: {valid: [{beta.kubernetes.io/os: linux}, {kubernetes.io/arch: amd64}]}
  podTemplate.priorityClassName: {valid: [databases], prepare: [priority-class]}
  podTemplate.securityContext: {valid: [{runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000}], opaque: true}
  podTemplate.tolerations:
    valid:
      - [{key: dedicated, operator: Equal, value: etcd, effect: NoSchedule}]
      - [{key: dedicated, operator: Exists}, {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}]
      - [{operator: Exists}]
    odds: 0.15
    tolerates: true
  podTemplate.topologySpreadConstraints:
    valid: [[{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app.kubernetes.io/name: etcd}}}]]
    opaque: true
  podTemplate.spec.tolerations:
    valid: [[{key: dedicated, operator: Exists}]]
    excludes: [podTemplate.tolerations]
    tolerates: true
  podTemplate.spec.nodeSelector: {valid: [{kubernetes.io/arch: amd64}], excludes: [podTemplate.nodeSelector], odds: 0.03}
  podTemplate.spec.containers:
    valid: [[{name: etcd, env: [{name: GOGC, value: "50"}]}]]
    invalid: [[{name: etcd, image: busybox}], [{name: etcd, env: [{name: ETCD_NAME, value: other}]}]]
  podTemplate.spec.volumes: {valid: [[{name: scratch, emptyDir: {}}]], odds: 0.03}
  podTemplate.spec.terminationGracePeriodSeconds: {valid: [5, 120], odds: 0.03}

  backup: {needs: [backup.store]}
  backup.schedule: {valid: ["* * * * *", "*/3 * * * *", "0 */6 * * *"], invalid: [every hour], odds: 0.4, latent: true}
  backup.drill: {valid: ["*/4 * * * *"], invalid: [weekly on Sunday], needs: [backup.schedule], latent: true}
  backup.compression: {valid: [Zstd, Disabled], invalid: [Gzip], odds: 0.15, latent: true}
  backup.resources.requests: {valid: [{cpu: 200m, memory: 256Mi}], odds: 0.05, latent: true}
  backup.resources.limits: {valid: [{memory: 1Gi}, {memory: 200Mi}], invalid: [{memory: plenty}], odds: 0.05, latent: true}
  backup.maxAge: {valid: [2m, 13h], invalid: [old], needs: [backup.schedule], latent: true}
  backup.keep.last: {valid: [1, 3], needs: [backup.schedule], odds: 0.1, latent: true}
  backup.keep.daily: {valid: [0, 2], needs: [backup.schedule], latent: true}
  backup.keep.weekly: {valid: [0, 1], needs: [backup.schedule], latent: true}
  backup.continuous: {valid: [{}], needs: [backup.schedule], odds: 0.35, latent: true}
  backup.continuous.interval: {valid: [1s, 5s, 1m], invalid: [10m], odds: 0.15, latent: true}
  backup.continuous.keep: {valid: [1h, 14d], invalid: [forever], latent: true}
  backup.encryption.recipients:
    valid:
      - [age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj]
      - [age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj, age1ehhas7p6jx6yveqw9c0e2kvakd0ysjsqwx7jrq4nkcxssykpp3cq0wk9nt]
    invalid: [[ssh-rsa AAAA]]
    needs: [backup.identitySecretRef]
    odds: 0.12
    latent: true
  backup.identitySecretRef.name: {valid: [backup-keys], prepare: [backup-keys], required: true, odds: 0.01, latent: true}

  backup.store.volume: {needs: [backup.store.volume.claimName], excludes: [backup.store.s3, backup.store.gcs, backup.store.azure]}
  backup.store.volume.claimName: {valid: [backups], prepare: [backup-volume], odds: 0.15, permanent: true}
  backup.store.volume.subPath: {valid: [etcd, prod/etcd], odds: 0.04, permanent: true}

  backup.store.s3:
    needs: [backup.store.s3.bucket, backup.store.s3.endpoint, backup.store.s3.credentialsSecretRef]
    excludes: [backup.store.gcs, backup.store.azure]
  backup.store.s3.bucket: {valid: [backups], odds: 0.08, permanent: true}
  backup.store.s3.endpoint: {valid: ["http://s3.test:9000"], odds: 0.01, permanent: true}
  backup.store.s3.credentialsSecretRef.name: {valid: [store-credentials], prepare: [store-credentials], odds: 0.01, permanent: true}
  backup.store.s3.prefix: {valid: [etcd, prod/größe 1], odds: 0.04, permanent: true}
  backup.store.s3.region: {valid: [eu-west-1], odds: 0.02, latent: true}
  backup.store.s3.checksums: {valid: [true, false], odds: 0.02, latent: true}
  backup.store.s3.forcePathStyle: {valid: [true], odds: 0.02, latent: true}
  backup.store.s3.serverSideEncryption: {valid: ["aws:kms"], invalid: [rot13], odds: 0.02, latent: true}
  backup.store.s3.kmsKeyId: {valid: [alias/backups], odds: 0.02, latent: true}
  backup.store.s3.serviceAccountName: {valid: [backups], prepare: [service-account], odds: 0.003, permanent: true, unreachable: true}

  # The simulator has no Google Cloud Storage and no Azure Blob Storage. These rows test validation, the backup pods and
  # the operator's behaviour while a store is unreachable.
  backup.store.gcs:
    needs: [backup.store.gcs.bucket, backup.store.gcs.credentialsSecretRef]
    excludes: [backup.store.azure]
    unreachable: true
  backup.store.gcs.bucket: {valid: [backups], odds: 0.002, permanent: true}
  backup.store.gcs.prefix: {valid: [etcd], odds: 0.002, permanent: true}
  backup.store.gcs.credentialsSecretRef.name: {valid: [store-credentials], prepare: [store-credentials], odds: 0.002, permanent: true}
  backup.store.gcs.serviceAccountName:
    valid: [backups]
    needs: [backup.store.gcs.workloadIdentityProvider]
    prepare: [service-account]
    odds: 0.002
    permanent: true
  backup.store.gcs.workloadIdentityProvider: {valid: [projects/shop/locations/europe-west1/clusters/prod], odds: 0.002, permanent: true}

  backup.store.azure: {needs: [backup.store.azure.container, backup.store.azure.credentialsSecretRef], unreachable: true}
  backup.store.azure.container: {valid: [backups], odds: 0.002, permanent: true}
  backup.store.azure.prefix: {valid: [etcd], odds: 0.002, permanent: true}
  backup.store.azure.endpoint: {valid: ["https://blob.test"], odds: 0.002, permanent: true}
  backup.store.azure.credentialsSecretRef.name: {valid: [store-credentials], prepare: [store-credentials], odds: 0.002, permanent: true}
  backup.store.azure.account: {valid: [shop], odds: 0.002, permanent: true}
  backup.store.azure.serviceAccountName:
    valid: [backups]
    needs: [backup.store.azure.account]
    prepare: [service-account]
    odds: 0.002
    permanent: true

  # Joining requires the existing cluster's quota, and a TLS mode that admits its clients.
  bootstrap.join.endpoints:
    valid: [["http://elsewhere.default.svc.cluster.local:2379"]]
    excludes: [tls, options.quotaBackendBytes]
    prepare: [external-etcd]
    when: first-creation
    odds: 0.1
    permanent: true
  bootstrap.join.secretRef.name:
    valid: [elsewhere-join]
    overrides: {bootstrap.join.endpoints: ["https://elsewhere.default.svc.cluster.local:2379"], tls: {}}
    needs: [tls]
    excludes: [options.quotaBackendBytes]
    prepare: [external-etcd-with-tls]
    when: first-creation
    odds: 0.04
    permanent: true
  bootstrap.restore.backupRef.name:
    valid: ["${backup}"]
    needs: [backup.store]
    excludes: [bootstrap.restore.store]
    when: recreation
    odds: 0.15
    permanent: true
  bootstrap.restore.store: {copies: backup.store, needs: [backup.store], when: recreation, odds: 0, permanent: true}
  bootstrap.restore.cluster:
    valid: [default/demo, "default/demo/${previousUID}"]
    needs: [bootstrap.restore.store]
    excludes: [bootstrap.restore.file]
    when: recreation
    odds: 0.6
    permanent: true
  bootstrap.restore.from: {valid: [latest, "${backup}"], needs: [bootstrap.restore.cluster], when: recreation, odds: 0.15, permanent: true}
  bootstrap.restore.to:
    valid: ["${revision-40}", "${time-30s}"]
    needs: [bootstrap.restore.cluster]
    when: recreation
    odds: 0.25
    permanent: true
  bootstrap.restore.file: {valid: ["${snapshot}"], needs: [bootstrap.restore.store], when: recreation, odds: 0.15, permanent: true}
  bootstrap.restore.identitySecretRef.name:
    valid: [backup-keys]
    needs: [bootstrap.restore.cluster]
    prepare: [backup-keys]
    when: recreation
    odds: 0.1
    permanent: true

# Values that are valid individually but invalid together.
conflicts:
  - {backup.resources.requests: {cpu: 200m, memory: 256Mi}, backup.resources.limits: {memory: 200Mi}}
  - {options.autoCompactionMode: revision, options.autoCompactionRetention: 1m}
  - {resources.requests: {memory: 9Gi}, resources.limits: {memory: 512Mi}}
  - {resources.requests: {memory: 9Gi}, resources.limits: {memory: 1Gi, cpu: "2"}}

# CRD fields that are never generated, each with the reason.
exemptions:
  bootstrap.restore.dataDir: >-
    the restore pod reads etcd's write-ahead log from a volume, and simulated members keep their log in memory
  resources.claims: the simulated scheduler has no dynamic resource allocation
  backup.resources.claims: the simulated scheduler has no dynamic resource allocation

annotations:
  etcd.etcd.io/paused: {valid: ["true"], odds: 0.25, may_block_progress: true}
  etcd.etcd.io/fenced: {valid: [demo-0, demo-1, demo-2, "demo-1,demo-2", demo-7], odds: 0.35, may_block_progress: true}
  etcd.etcd.io/maintenance-approved-at: {valid: ["${time}", "${time-23h58m}", yesterday], needs: [maintenance], odds: 0.2}
  etcd.etcd.io/restore:
    valid:
      - ${clusterID}/${backup}
      - ${clusterID}/${backup}/anyway
      - ${clusterID}/@${revision-20}
      - ${clusterID}/@${revision+60}
      - ${clusterID}/@${time-30s}
      - ${clusterID}/@${time+1m}
      - 1f/${backup}
    needs: [backup.store]
    odds: 0.4
  # Valid values for the next two come from the commands that condition messages suggest.
  etcd.etcd.io/recover-quorum: {valid: ["${clusterID}/1", 1f/1, "yes"], odds: 0.08}
  etcd.etcd.io/remove-members: {valid: [1f2e3d4c/1f], odds: 0.03}
  etcd.etcd.io/use-volumes: {valid: ["${previousUID}"], when: recreation, odds: 0.2}
  etcd.etcd.io/start-empty: {valid: ["${previousUID}"], when: recreation, odds: 0.5}
  etcd.etcd.io/restart: {valid: [now], pod: true, odds: 0.2}
  # Drawn only before a neighbour tries to join (`fuzz/neighbours.rs`). No value names that neighbour.
  etcd.etcd.io/allow-join: {valid: [shop/other, "shop/a,billing/b", "yes"], when: first-creation, odds: 0.8}

# Other user actions. One line of a row is chosen each time.
actions:
  - lines: ['apply {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdBackup, metadata: {name: "manual-${unique}"}, spec: {clusterRef: {name: demo}}}']
    needs: [backup.store]
    odds: 0.8
  - {lines: [delete the Secrets by hand, delete the CA Secret], needs: [tls], odds: 0.4}
  - {lines: [rotate the issuer's CA], needs: [tls.issuerRef], odds: 0.5}
  - {lines: [create an EtcdUser, delete the EtcdUser], needs: [tls], odds: 0.2, irreversible: true}
  - {lines: [run kubectl rollout restart on the StatefulSet], odds: 0.08}
  - {lines: [delete the ConfigMap by hand, empty the ConfigMap by hand], odds: 0.08}
  - {lines: [delete the StatefulSet by hand, set the StatefulSet to 1 replicas by hand, set the StatefulSet to 7 replicas by hand], odds: 0.08}
  - {lines: [delete the Services by hand, delete the PodDisruptionBudget by hand], odds: 0.08}
  - {lines: [set a pod quota equal to the cluster size, remove the pod quota], odds: 0.08}
  - {lines: [fill the database with 60 MiB, fill the database with 256 MiB, delete the filler data], odds: 0.1, irreversible: true}
  - {lines: [delete the external members], needs: [bootstrap.join], odds: 0.7}
  - {lines: [delete all PVCs], odds: 0.05, irreversible: true}
  # A new node pool, in an old or a new zone.
  - lines:
      - 'apply {apiVersion: v1, kind: Node, metadata: {name: "pool-${unique}", labels: {topology.kubernetes.io/zone: zone-a}}}'
      - 'apply {apiVersion: v1, kind: Node, metadata: {name: "pool-${unique}", labels: {topology.kubernetes.io/zone: zone-c}}}'
      - 'apply {apiVersion: v1, kind: Node, metadata: {name: "pool-${unique}", labels: {topology.kubernetes.io/zone: zone-d}}}'
    odds: 0.1
    irreversible: true
  # Unrelated pods, whose requests change the scheduler's choice among equal nodes.
  - lines: ['apply {apiVersion: apps/v1, kind: Deployment, metadata: {name: "web-${unique}"}, spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "mesh-proxy:v1", resources: {requests: {cpu: 200m}}}]}}}}']
    odds: 0.15
    irreversible: true

# Scenario prefixes that reach the planner rules and actions that random operations hit less than once in 500 seeds. One seed
# in ten that is not routine starts with a prefix. A test runs each and checks that it reaches its targets.
prefixes:
  - reaches: break a startup deadlock of new members
    spec: {size: 5, version: "3.5.21"}
    lines: [wait 2600ms, pause member 3 for 6s, pause member 4 for 6s, wait 15s]
  - reaches: restart pods that block another member's pod
    spec: {size: 5, version: "3.5.26", image: null, maintenance: null}
    lines:
      - wait 10s
      - stop the image registry for 1m
      - 'patch the spec with {image: "registry.example.org:5000/mirror/etcd"}'
      - wait 10s
      - delete the pod and the PVC of member 1
      - wait 10s
      - pause the cluster
      - wait 1s
      - delete the PVC of member 1
      - delete the pod of member 4
      - wait 5s
      - resume the cluster
      - wait 2s
      - "patch the spec with {image: null}"
      - wait 10s
  - reaches: UpdateImage
    spec: {size: 3, image: null, maintenance: null}
    lines:
      - wait 10s
      - stop the image registry for 1m
      - 'patch the spec with {image: "registry.example.org:5000/mirror/etcd"}'
      - wait 10s
      - delete the PVC of member 2
      - wait 2s
      - "patch the spec with {image: null}"
      - wait 5s
  - reaches: disarm CORRUPT alarms
    spec: {size: 3, options: {flags: {corrupt-check-time: 30s}}}
    lines: [wait 10s, flip a bit in the database of a follower, wait 30s]
  - reaches: CorruptAlarm
    spec: {size: 2, options: {flags: {corrupt-check-time: 30s}}}
    lines: [wait 10s, flip a bit in the database of the leader, wait 1m, "patch the spec with {size: 3}", wait 5s]
  - reaches: DataDiffers
    spec: {size: 3}
    lines: [wait 10s, flip a bit in the database of a follower, "patch the spec with {size: 1}", wait 5s]
  - reaches: NoRoomForSpare
    spec:
      size: 3
      storage: {storageClassName: standard}
      maintenance: null
      podTemplate: {affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}}]}}}
    lines: [wait 15s, "patch the spec with {storage: {storageClassName: fast}}", wait 30s]
  - reaches: NoRoom
    spec:
      size: 3
      podTemplate: {affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: demo}}}]}}}
    lines: [wait 15s, "patch the spec with {size: 5}", wait 30s]
  # The random operations then overlap with the replacement.
  - reaches: VolumeReplacement
    spec: {size: 3, storage: {size: 2Gi}, maintenance: null}
    lines: [wait 15s, "patch the spec with {storage: {size: 1Gi}}", wait 5s]
  - reaches: update the volume claim template
    spec: {size: 3, storage: {storageClassName: standard}, maintenance: null}
    lines: [wait 15s, "patch the spec with {storage: {storageClassName: fast}}", wait 5s]

# Prerequisites for a row's value. One line of an entry is chosen per scenario.
prerequisites:
  external-etcd: [start an external etcd cluster of size 1, start an external etcd cluster of size 3]
  external-etcd-with-tls:
    - start an external etcd cluster with TLS of size 1
    - start an external etcd cluster with TLS of size 3
  issuer: [install cert-manager with a CA issuer]
  server-certificate:
    - 'apply {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: server-certificate}, spec: {secretName: server-certificate, issuerRef: {name: company, kind: Issuer}, usages: [server auth], dnsNames: [demo-client.default.svc, demo-client.default.svc.cluster.local, "*.demo.default.svc.cluster.local", demo-beside-client.default.svc, "*.demo-beside.default.svc.cluster.local"]}}'
  priority-class:
    - 'apply {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: databases}, value: 1000}'
  storage-class:
    - 'apply {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: simulated.kubernetes.io/volumes, volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true}'
  service-account:
    - 'apply {apiVersion: v1, kind: ServiceAccount, metadata: {name: backups}}'
  backup-volume:
    - 'apply {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 5Gi}}}}'
  store-credentials:
    - 'apply {apiVersion: v1, kind: Secret, metadata: {name: store-credentials}, stringData: {AWS_ACCESS_KEY_ID: test, AWS_SECRET_ACCESS_KEY: test, AZURE_STORAGE_ACCOUNT: shop, AZURE_STORAGE_KEY: dGVzdA==, service-account.json: "{}"}}'
  # A test key: every byte of it is 0x42.
  backup-keys:
    - 'apply {apiVersion: v1, kind: Secret, metadata: {name: backup-keys}, stringData: {key.txt: AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX}}'
