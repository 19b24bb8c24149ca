apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    etcd.etcd.io/crd-revision: "27"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: etcdclusters.etcd.etcd.io
spec:
  group: etcd.etcd.io
  names:
    kind: EtcdCluster
    plural: etcdclusters
    shortNames:
    - etcd
    singular: etcdcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .spec.size
      name: Size
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .spec.version
      name: Version
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
      name: Health
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdClusterSpec via `CustomResource`
        properties:
          spec:
            default: {}
            description: Desired state of the etcd cluster.
            properties:
              backup:
                description: Backups of the cluster.
                nullable: true
                properties:
                  compression:
                    description: How full backups are compressed. Left out, they are not. One of Zstd, Disabled.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  continuous:
                    description: |-
                      Store every write within seconds, and be able to go back to any moment. `{}` is enough. Left out, what is written
                      after the latest backup is in none.
                    nullable: true
                    properties:
                      interval:
                        description: Time until a write is stored, from `1s` to `5m`. A string.
                        x-kubernetes-preserve-unknown-fields: true
                      keep:
                        description: For how long every moment can be gone back to, as in `36h` or `7d`. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  drill:
                    description: |-
                      When the latest backup is proven, in UTC and written as the schedule is: it is restored into a cluster of
                      one member of its own, compared with what was backed up, and that cluster is deleted. Left out, never. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  encryption:
                    description: |-
                      Encrypt all backups of the cluster and its log for keys of your own, whichever store they go to. Left out, whoever
                      reads the store reads the data.
                    nullable: true
                    properties:
                      recipients:
                        description: >-
                          Public keys as `age-keygen` prints them (`age1…`), at most 16. The secret half
                          of any one of them reads what is stored. A list.
                        items:
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  identitySecretRef:
                    description: >-
                      A Secret with files of `age-keygen`, for drills and restores of what is
                      encrypted. Backups are made without it.
                    nullable: true
                    properties:
                      name:
                        description: Name of the Secret. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  keep:
                    description: >-
                      Which scheduled backups are kept. Backups made by hand are kept until they are
                      deleted in the store.
                    properties:
                      daily:
                        description: Number of days of which the last backup is kept. A number.
                        x-kubernetes-preserve-unknown-fields: true
                      last:
                        description: Number of latest backups. A number.
                        x-kubernetes-preserve-unknown-fields: true
                      weekly:
                        description: Number of weeks of which the last backup is kept. A number.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  maxAge:
                    description: |-
                      Age of the latest backup at which the condition BackedUp becomes False, as in `13h` or `90m`. By
                      default that is an hour after the second scheduled backup in a row that is missing. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  schedule:
                    description: |-
                      When backups are made, in UTC: minute, hour, day of the month, month and day of the week, as in
                      `0 */6 * * *`. Left out, only EtcdBackup objects make backups. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  store:
                    description: Where backups are stored.
                    properties:
                      azure:
                        description: A container of Azure Blob Storage.
                        nullable: true
                        properties:
                          account:
                            description: Name of the storage account, beside a serviceAccountName. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          container:
                            description: Name of the container. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          credentialsSecretRef:
                            description: |-
                              Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The key ca.crt may name authorities
                              of your own.
                            properties:
                              name:
                                description: Name of the Secret. A string.
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          endpoint:
                            description: URL of the account, where it is not that of Azure's public cloud. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          prefix:
                            description: Folder in the container. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serviceAccountName:
                            description: |-
                              ServiceAccount in the namespace of the cluster that may use the container, by Microsoft Entra Workload ID. No
                              key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      gcs:
                        description: A bucket of Google Cloud Storage.
                        nullable: true
                        properties:
                          bucket:
                            description: Name of the bucket. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          credentialsSecretRef:
                            description: |-
                              Secret with the key service-account.json: the key file of a service account. The key ca.crt may name
                              authorities of your own.
                            properties:
                              name:
                                description: Name of the Secret. A string.
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          prefix:
                            description: Folder in the bucket. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serviceAccountName:
                            description: |-
                              ServiceAccount in the namespace of the cluster that may use the bucket, by Workload Identity Federation. No
                              key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          workloadIdentityProvider:
                            description: |-
                              How Google knows this Kubernetes cluster. On GKE projects/PROJECT/locations/LOCATION/clusters/CLUSTER, elsewhere
                              projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      s3:
                        description: A bucket of Amazon S3, or of any store that speaks its protocol.
                        nullable: true
                        properties:
                          bucket:
                            description: Name of the bucket. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          checksums:
                            description: |-
                              Whether uploads carry a checksum (SHA-256), as buckets with Object Lock ask for. Defaults to true for
                              Amazon's own endpoints; some other stores refuse it. true or false.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          credentialsSecretRef:
                            description: |-
                              Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if there is
                              one. The key ca.crt may name authorities of your own.
                            properties:
                              name:
                                description: Name of the Secret. A string.
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          endpoint:
                            description: >-
                              URL of the store, for example https://s3.example.org. Defaults to Amazon's. A
                              string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          forcePathStyle:
                            description: |-
                              Whether the bucket is named in the path of a URL and not in its host. Defaults to true when an
                              endpoint is set. Without one, it is always true for a bucket with a dot in its name. true or false.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          kmsKeyId:
                            description: ID or ARN of the KMS key to encrypt with. Implies aws:kms. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          prefix:
                            description: Folder in the bucket. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          region:
                            description: >-
                              Region of the bucket. Defaults to us-east-1. Many other stores want theirs as
                              well. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serverSideEncryption:
                            description: How Amazon S3 encrypts what it stores. One of AES256, aws:kms, aws:kms:dsse.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serviceAccountName:
                            description: |-
                              ServiceAccount in the namespace of the cluster that may use the bucket: with a role of IAM, or an
                              association of EKS Pod Identity. No keys are needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      volume:
                        description: A PersistentVolumeClaim in the namespace of the cluster.
                        nullable: true
                        properties:
                          claimName:
                            description: Name of the PersistentVolumeClaim. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          subPath:
                            description: Folder on the volume. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              bootstrap:
                description: With what the cluster begins. Left out, it begins empty.
                nullable: true
                properties:
                  join:
                    description: |-
                      An etcd cluster that runs, whoever runs it: the members of this one join it, and it goes on without the others once
                      the user has them removed. It counts only before the cluster has begun.
                    nullable: true
                    properties:
                      endpoints:
                        description: "URLs at which it serves clients, for example http://etcd.shop.svc:2379. One is enough: its members tell the rest. A list."
                        items:
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  restore:
                    description: The backup to begin with. It counts only before the cluster has begun.
                    properties:
                      backupRef:
                        description: An EtcdBackup in the same namespace.
                        nullable: true
                        properties:
                          name:
                            description: Name of the EtcdBackup. A string.
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      cluster:
                        description: >-
                          The cluster whose backup is taken, as NAMESPACE/NAME. It need not exist any
                          more. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      dataDir:
                        description: |-
                          The data dir of a member that does not run, on a volume: the folder that has `member` in it, below the subPath. What is
                          only in the member's log comes back too. Kubernetes has to be 1.29 or later for it. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      file:
                        description: |-
                          A snapshot that `etcdctl snapshot save` has made, or the file `db` of a member: its path in the store, below the
                          prefix or subPath. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      from:
                        description: Name of the backup, or `latest`. A string.
                        x-kubernetes-preserve-unknown-fields: true
                      identitySecretRef:
                        description: >-
                          A Secret with files of `age-keygen`, where the backup is encrypted. Defaults to
                          `spec.backup.identitySecretRef`.
                        nullable: true
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      store:
                        description: The store that has the backup.
                        nullable: true
                        properties:
                          azure:
                            description: A container of Azure Blob Storage.
                            nullable: true
                            properties:
                              account:
                                description: Name of the storage account, beside a serviceAccountName. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              container:
                                description: Name of the container. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              credentialsSecretRef:
                                description: |-
                                  Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The key ca.crt may name authorities
                                  of your own.
                                properties:
                                  name:
                                    description: Name of the Secret. A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              endpoint:
                                description: URL of the account, where it is not that of Azure's public cloud. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              prefix:
                                description: Folder in the container. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serviceAccountName:
                                description: |-
                                  ServiceAccount in the namespace of the cluster that may use the container, by Microsoft Entra Workload ID. No
                                  key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          gcs:
                            description: A bucket of Google Cloud Storage.
                            nullable: true
                            properties:
                              bucket:
                                description: Name of the bucket. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              credentialsSecretRef:
                                description: |-
                                  Secret with the key service-account.json: the key file of a service account. The key ca.crt may name
                                  authorities of your own.
                                properties:
                                  name:
                                    description: Name of the Secret. A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              prefix:
                                description: Folder in the bucket. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serviceAccountName:
                                description: |-
                                  ServiceAccount in the namespace of the cluster that may use the bucket, by Workload Identity Federation. No
                                  key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              workloadIdentityProvider:
                                description: |-
                                  How Google knows this Kubernetes cluster. On GKE projects/PROJECT/locations/LOCATION/clusters/CLUSTER, elsewhere
                                  projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          s3:
                            description: A bucket of Amazon S3, or of any store that speaks its protocol.
                            nullable: true
                            properties:
                              bucket:
                                description: Name of the bucket. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              checksums:
                                description: |-
                                  Whether uploads carry a checksum (SHA-256), as buckets with Object Lock ask for. Defaults to true for
                                  Amazon's own endpoints; some other stores refuse it. true or false.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              credentialsSecretRef:
                                description: |-
                                  Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if there is
                                  one. The key ca.crt may name authorities of your own.
                                properties:
                                  name:
                                    description: Name of the Secret. A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              endpoint:
                                description: >-
                                  URL of the store, for example https://s3.example.org. Defaults to Amazon's. A
                                  string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              forcePathStyle:
                                description: |-
                                  Whether the bucket is named in the path of a URL and not in its host. Defaults to true when an
                                  endpoint is set. Without one, it is always true for a bucket with a dot in its name. true or false.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              kmsKeyId:
                                description: ID or ARN of the KMS key to encrypt with. Implies aws:kms. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              prefix:
                                description: Folder in the bucket. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              region:
                                description: >-
                                  Region of the bucket. Defaults to us-east-1. Many other stores want theirs as
                                  well. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serverSideEncryption:
                                description: How Amazon S3 encrypts what it stores. One of AES256, aws:kms, aws:kms:dsse.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serviceAccountName:
                                description: |-
                                  ServiceAccount in the namespace of the cluster that may use the bucket: with a role of IAM, or an
                                  association of EKS Pod Identity. No keys are needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          volume:
                            description: A PersistentVolumeClaim in the namespace of the cluster.
                            nullable: true
                            properties:
                              claimName:
                                description: Name of the PersistentVolumeClaim. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              subPath:
                                description: Folder on the volume. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      to:
                        description: |-
                          Moment to go back to: a revision of etcd, or a time such as 2026-12-20T10:03:00Z where every write was stored. Left
                          out, everything that is in the backup comes back; with `latest`, also what was written since, as far as it was stored. A string or a number.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clientService:
                description: The Service for clients. By default, it is of type ClusterIP.
                nullable: true
                properties:
                  metadata:
                    description: Labels and annotations to add to it.
                    properties:
                      annotations:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations.
                        type: object
                      labels:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spec:
                    description: "Fields of its spec, as in `type: LoadBalancer`. Its selector and ports are the operator's."
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defragmentation:
                description: Whether the operator defragments members. One of Automatic, Disabled.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              image:
                description: >-
                  Container image of etcd. Without a tag or digest, the tag is `v` followed by
                  the version. A string.
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                description: |-
                  When healthy members may be restarted or defragmented. By default, at any time. What is broken is repaired, and
                  members are added and removed, whatever this says.
                nullable: true
                properties:
                  windows:
                    description: >-
                      Windows in which it may begin. By default there is none, and each time is
                      approved by an annotation. A list.
                    items:
                      description: A time that comes again.
                      properties:
                        duration:
                          description: For how long it is open, as in `4h` or `90m`. A string.
                          x-kubernetes-preserve-unknown-fields: true
                        schedule:
                          description: "When it opens: minute, hour, day of the month, month and day of the week, as in `0 2 * * 6`. A string."
                          x-kubernetes-preserve-unknown-fields: true
                        timeZone:
                          description: Time zone of the schedule, as in `Europe/Berlin`. Defaults to UTC. A string.
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              networkPolicy:
                description: |-
                  A NetworkPolicy by which only members reach the port on which members talk to each other, and only those who
                  are named here the others. Left out, there is none.
                nullable: true
                properties:
                  clientsFrom:
                    description: >-
                      Who may connect as a client besides the operator, as in `ingress.from` of a
                      NetworkPolicy. Left out, everybody. A list.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              x-kubernetes-preserve-unknown-fields: true
                            except:
                              items:
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    items:
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    items:
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  metricsFrom:
                    description: Who may read metrics besides the operator. Left out, everybody. A list.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              x-kubernetes-preserve-unknown-fields: true
                            except:
                              items:
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    items:
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    items:
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              options:
                description: Configuration options of etcd.
                properties:
                  autoCompactionMode:
                    description: Mode of automatic compaction. One of periodic, revision.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  autoCompactionRetention:
                    description: |-
                      History that automatic compaction keeps: a duration such as 30m or 12h (a bare number means
                      hours), or a number of revisions. 0 keeps all of it. Left out, an hour is kept, or 10000
                      revisions. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  compactHashCheck:
                    description: |-
                      Whether members compare their data after each compaction. One that differs from a majority is replaced.
                      Left out, they do. true or false.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  electionTimeoutMs:
                    description: >-
                      Election timeout in milliseconds; at least 5 times the heartbeat interval. A
                      number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  flags:
                    additionalProperties:
                      x-kubernetes-preserve-unknown-fields: true
                    description: |-
                      Further flags of etcd by their names, as in `warning-apply-duration: 200ms`. The name is the same for every release, with or
                      without `experimental-`. What the operator sets itself is refused.
                    type: object
                  heartbeatIntervalMs:
                    description: >-
                      Heartbeat interval in milliseconds; about the round-trip time between members.
                      A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  logLevel:
                    description: Log level of etcd. One of debug, info, warn, error.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  maxRequestBytes:
                    description: Maximum size of a client request in bytes. etcd's default is 1.5 MiB. A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  maxTxnOps:
                    description: Maximum number of operations in a transaction. etcd's default is 128. A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  quotaBackendBytes:
                    description: |-
                      Space quota of the database in bytes. A database that exceeds it takes no writes until there is room
                      again. Left out, it follows the volumes, which need room for the log and for a second copy: 256 MiB
                      for volumes of 1 GiB, and half of what exceeds 512 MiB for larger ones. More than 8 GiB is not recommended. A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  snapshotCount:
                    description: >-
                      Number of committed transactions between two snapshots of a member. Left out,
                      it is 10000. A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podTemplate:
                description: Labels, annotations and scheduling of the member pods.
                properties:
                  affinity:
                    description: >-
                      Affinity of the member pods. Unless it has a podAntiAffinity, members prefer
                      nodes that run no other member.
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                items:
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mismatchLabelKeys:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                items:
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    topologyKey:
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                mismatchLabelKeys:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                topologyKey:
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                items:
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mismatchLabelKeys:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                items:
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    topologyKey:
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                mismatchLabelKeys:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            items:
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                topologyKey:
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  imagePullSecrets:
                    description: Secrets for pulling the etcd image. A list.
                    items:
                      properties:
                        name:
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  metadata:
                    description: Labels and annotations to add to the member pods.
                    properties:
                      annotations:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations.
                        type: object
                      labels:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodeSelector:
                    additionalProperties:
                      x-kubernetes-preserve-unknown-fields: true
                    description: Labels that a node must have to run a member.
                    type: object
                  priorityClassName:
                    description: PriorityClass of the member pods. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  securityContext:
                    description: |-
                      Security context of the member pods. By default, etcd runs as user and group 65532. What is given here
                      takes the place of these IDs, so `{}` leaves them to the platform, as OpenShift asks for.
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroup:
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroupChangePolicy:
                        x-kubernetes-preserve-unknown-fields: true
                      runAsGroup:
                        x-kubernetes-preserve-unknown-fields: true
                      runAsNonRoot:
                        x-kubernetes-preserve-unknown-fields: true
                      runAsUser:
                        x-kubernetes-preserve-unknown-fields: true
                      seLinuxChangePolicy:
                        x-kubernetes-preserve-unknown-fields: true
                      seLinuxOptions:
                        properties:
                          level:
                            x-kubernetes-preserve-unknown-fields: true
                          role:
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            x-kubernetes-preserve-unknown-fields: true
                          user:
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroups:
                        items:
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroupsPolicy:
                        x-kubernetes-preserve-unknown-fields: true
                      sysctls:
                        items:
                          properties:
                            name:
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            x-kubernetes-preserve-unknown-fields: true
                          gmsaCredentialSpecName:
                            x-kubernetes-preserve-unknown-fields: true
                          hostProcess:
                            x-kubernetes-preserve-unknown-fields: true
                          runAsUserName:
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spec:
                    description: |-
                      Any other field of a pod's spec, as in a Pod: containers beside etcd's, volumes, serviceAccountName. A container
                      named `etcd` adds env, envFrom, lifecycle and volumeMounts to the one of the member. Containers mount the data
                      volume as `data`. etcd ignores ETCD_* variables, also from envFrom: use spec.options.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tolerations:
                    description: Tolerations of the member pods. A list.
                    items:
                      properties:
                        effect:
                          x-kubernetes-preserve-unknown-fields: true
                        key:
                          x-kubernetes-preserve-unknown-fields: true
                        operator:
                          x-kubernetes-preserve-unknown-fields: true
                        tolerationSeconds:
                          x-kubernetes-preserve-unknown-fields: true
                        value:
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  topologySpreadConstraints:
                    description: >-
                      Topology spread constraints of the member pods. By default, members are spread
                      over zones. A list.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    items:
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        matchLabelKeys:
                          items:
                            x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        maxSkew:
                          x-kubernetes-preserve-unknown-fields: true
                        minDomains:
                          x-kubernetes-preserve-unknown-fields: true
                        nodeAffinityPolicy:
                          x-kubernetes-preserve-unknown-fields: true
                        nodeTaintsPolicy:
                          x-kubernetes-preserve-unknown-fields: true
                        topologyKey:
                          x-kubernetes-preserve-unknown-fields: true
                        whenUnsatisfiable:
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              resources:
                description: |-
                  Resource requests and limits of each member's container. A memory limit also sets GOMEMLIMIT, to
                  90 % of it.
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          x-kubernetes-preserve-unknown-fields: true
                        request:
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  limits:
                    additionalProperties:
                      x-kubernetes-preserve-unknown-fields: true
                    type: object
                  requests:
                    additionalProperties:
                      x-kubernetes-preserve-unknown-fields: true
                    type: object
                type: object
                x-kubernetes-preserve-unknown-fields: true
              size:
                default: 3
                description: Number of members, 0 to 9. 0 stops the cluster and keeps its volumes. A number.
                type: integer
              storage:
                description: Persistent storage of the members.
                properties:
                  metadata:
                    description: >-
                      Labels and annotations to add to the PersistentVolumeClaims, as tools for
                      backups and costs go by them.
                    properties:
                      annotations:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations.
                        type: object
                      labels:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  retentionPolicy:
                    description: >-
                      What happens to the volumes when the EtcdCluster is deleted. One of Retain,
                      Delete.
                    x-kubernetes-preserve-unknown-fields: true
                  size:
                    description: |-
                      Size of each volume. It may be raised where the StorageClass allows volume expansion. Members are then
                      restarted one at a time for a larger quota, unless spec.options.quotaBackendBytes sets one. A string.
                    x-kubernetes-preserve-unknown-fields: true
                  storageClassName:
                    description: >-
                      StorageClass of the volumes. Defaults to the default StorageClass. It cannot be
                      changed later. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: |-
                  TLS between clients and members, and among members. Left out, everybody connects without it, and whoever
                  reaches the ports can read and write everything.
                nullable: true
                properties:
                  clientCertificates:
                    description: >-
                      Whether clients have to show a certificate. The Secret
                      `status.tls.clientSecretName` has one for them. true or false.
                    x-kubernetes-preserve-unknown-fields: true
                  dnsNames:
                    description: |-
                      More DNS names and IP addresses under which clients reach the cluster, for example those of a load
                      balancer. A list.
                    items:
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  issuerRef:
                    description: Issuer of cert-manager to have the server certificate signed by.
                    nullable: true
                    properties:
                      group:
                        description: Its API group; that of an external issuer is another one. A string.
                        x-kubernetes-preserve-unknown-fields: true
                      kind:
                        description: "`Issuer`, in the namespace of the cluster, `ClusterIssuer`, or the kind of an external issuer. A string."
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: Its name. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  mode:
                    description: >-
                      Whether clients connect over TLS. Members are restarted one at a time when it
                      is changed. One of Required, Preferred, Disabled.
                    x-kubernetes-preserve-unknown-fields: true
                  secretRef:
                    description: |-
                      Secret with a server certificate to use: `tls.crt`, `tls.key` and, unless clients trust its authority
                      anyway, `ca.crt`, as cert-manager writes them. By default, the operator has an authority of its own for
                      each cluster.
                    nullable: true
                    properties:
                      name:
                        description: Name of the Secret. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  trustIssuerForClients:
                    description: |-
                      Whether clients may show certificates that the same issuer has signed, or the authority of `secretRef`. Whoever
                      gets one of those may then do everything, or what the user of its common name may. By default they may not, but
                      in clusters that have let them in already. true or false.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              version:
                default: "3.6.17"
                description: |-
                  Version of etcd, for example 3.6.17. It may be changed to any patch release, and to the next or the
                  previous minor release; members are then restarted one at a time. A string.
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            description: Observed state of the etcd cluster.
            nullable: true
            properties:
              backup:
                description: Backups of the cluster.
                nullable: true
                properties:
                  continuous:
                    description: Whether every write is stored, where that is wanted.
                    nullable: true
                    properties:
                      following:
                        description: Whether all writes but those of the last seconds are in the store.
                        type: boolean
                      since:
                        description: >-
                          From when on every moment can be gone back to, unless `keep` has ended that
                          since.
                        format: date-time
                        nullable: true
                        type: string
                    required:
                    - following
                    type: object
                  drill:
                    description: The last drill.
                    nullable: true
                    properties:
                      backup:
                        description: The backup that was restored.
                        nullable: true
                        type: string
                      ended:
                        description: When it came to its end.
                        format: date-time
                        nullable: true
                        type: string
                      message:
                        description: Why it had not, or why that could not be found out.
                        nullable: true
                        type: string
                      passed:
                        description: Whether the restored cluster had everything that was backed up.
                        nullable: true
                        type: boolean
                      scheduled:
                        description: The last time of its schedule for which a drill was begun.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                  last:
                    description: Name of the latest complete backup.
                    nullable: true
                    type: string
                  next:
                    description: When the next one is due.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: Revision up to which it has every write.
                    format: int64
                    nullable: true
                    type: integer
                  scheduled:
                    description: The last time of the schedule for which a backup was begun.
                    format: date-time
                    nullable: true
                    type: string
                  time:
                    description: Time as of which it has the data.
                    format: date-time
                    nullable: true
                    type: string
                type: object
              clusterID:
                description: etcd's cluster ID, in hexadecimal as etcdctl prints it.
                nullable: true
                type: string
              conditions:
                description: |-
                  Conditions of the cluster: Available, Progressing, Degraded, Ready, BackedUp where backups are
                  scheduled, and CertificatesValid where TLS is used.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoints:
                description: URLs that clients connect to.
                items:
                  type: string
                type: array
              guest:
                description: |-
                  Whether the members here are guests: others have the data as well, and can go on without them until the user has those
                  removed.
                type: boolean
              keptVolumes:
                description: |-
                  PersistentVolumes that recoveries have set aside, since they may hold writes that the survivor
                  lacked. Delete them when nobody needs them.
                items:
                  type: string
                type: array
              leaderID:
                description: Member ID of the leader, in hexadecimal.
                nullable: true
                type: string
              loggedRevision:
                description: "While quorum is lost: the last revision in the continuous backup."
                format: int64
                nullable: true
                type: integer
              lostAtIndex:
                description: |-
                  While quorum is lost: the highest committed index that a member knows of. It tells one outage from
                  the next.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              members:
                description: Members of the cluster.
                items:
                  description: Observed state of one member.
                  properties:
                    beganAgain:
                      description: |-
                        Set only by earlier releases, for a member that lost its data and bootstrapped an empty cluster. The operator ignores
                        the member's answers until it is replaced.
                      type: boolean
                    dbSize:
                      description: Size of the member's database in bytes, accurate to a tenth.
                      format: int64
                      nullable: true
                      type: integer
                    endpoints:
                      description: >-
                        URLs at which the member serves clients. Only of members that this operator
                        does not run.
                      items:
                        type: string
                      type: array
                    healthy:
                      description: Whether the member was healthy when last checked.
                      type: boolean
                    id:
                      description: etcd's member ID in hexadecimal.
                      type: string
                    lastSeen:
                      description: |-
                        When the member stopped answering. Absent while it answers, and before it has answered for the
                        first time.
                      format: date-time
                      nullable: true
                      type: string
                    learner:
                      default: false
                      description: Whether the member is a learner, which does not vote.
                      type: boolean
                    learnerSince:
                      description: >-
                        When the member became a learner, or last made progress as one. Absent once it
                        votes.
                      format: date-time
                      nullable: true
                      type: string
                    message:
                      description: Why the member is not healthy.
                      nullable: true
                      type: string
                    name:
                      description: Name of the member and of its pod.
                      type: string
                    role:
                      description: "Raft role: Leader, Follower, Learner, or Unknown while the member does not answer."
                      enum:
                      - Leader
                      - Follower
                      - Learner
                      - Unknown
                      type: string
                    version:
                      description: Version of etcd that the member runs, or ran when it last answered.
                      nullable: true
                      type: string
                    volume:
                      description: UID of the PersistentVolumeClaim that holds the member's data.
                      nullable: true
                      type: string
                  required:
                  - healthy
                  - id
                  - name
                  - role
                  type: object
                type: array
              observedGeneration:
                description: Generation of the spec that this status reflects.
                format: int64
                nullable: true
                type: integer
              pendingApprovals:
                description: Annotations that the conditions ask the user to set, the recommended one first.
                items:
                  description: An annotation with which the user can approve a step.
                  properties:
                    annotation:
                      description: Key of the annotation.
                      type: string
                    reason:
                      description: Reason of the condition that explains the step.
                      type: string
                    value:
                      description: Its value. Absent where the value is the current time.
                      nullable: true
                      type: string
                  required:
                  - annotation
                  - reason
                  type: object
                type: array
              phase:
                default: Creating
                description: Summary of the cluster's state.
                enum:
                - Creating
                - Running
                - Scaling
                - Upgrading
                - Failed
                - Deleting
                - Stopped
                type: string
              readyReplicas:
                default: 0
                description: >-
                  Voting members that were healthy when last checked. Never more than the pods
                  that run.
                format: int64
                minimum: 0.0
                type: integer
              recoveredAt:
                description: >-
                  When the last quorum recovery took place. Older backups may have writes that
                  the cluster no longer has.
                format: date-time
                nullable: true
                type: string
              recoveries:
                description: "Number of quorum recoveries: restarts of the cluster from one surviving member."
                format: int64
                minimum: 0.0
                type: integer
              replicas:
                default: 0
                description: Members of the etcd cluster, learners included, as etcd itself reports them.
                format: int64
                minimum: 0.0
                type: integer
              restore:
                description: The last restore, or the one in progress.
                nullable: true
                properties:
                  blockedSince:
                    description: >-
                      Since when a problem that the user has to fix has kept the restore from
                      starting.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: >-
                      Why the request is blocked or rejected, or why the last attempt failed. After a
                      restore, which backups were skipped.
                    nullable: true
                    type: string
                  phase:
                    default: Pending
                    description: How far the restore is. Completed and Rejected are final.
                    enum:
                    - Pending
                    - Restoring
                    - Reverting
                    - Completed
                    - Rejected
                    type: string
                  request:
                    description: >-
                      Value of the annotation `etcd.etcd.io/restore` that requested it. Absent for
                      `spec.bootstrap.restore`.
                    nullable: true
                    type: string
                  requestedAt:
                    description: When the operator first saw the request.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: The last revision of the backed-up cluster that was restored.
                    format: int64
                    nullable: true
                    type: integer
                  time:
                    description: >-
                      The restored data has every write that was acknowledged before this time.
                      Absent if the source does not record times.
                    format: date-time
                    nullable: true
                    type: string
                type: object
              retentionPolicy:
                description: |-
                  What happens to volumes when their cluster is deleted. The volume of a member that was removed is always
                  deleted: the others have all committed data. Volumes that a quorum recovery went on without are kept.
                enum:
                - Retain
                - Delete
                nullable: true
                type: string
              selector:
                description: Label selector of the pods, for the scale subresource.
                nullable: true
                type: string
              settledRecoveries:
                description: >-
                  The last recovery for which the volumes of the other members have been set
                  aside.
                format: int64
                minimum: 0.0
                type: integer
              tls:
                description: TLS, where members have certificates.
                nullable: true
                properties:
                  clientSecretName:
                    description: "Secret with which clients connect: `ca.crt`, `tls.crt` and `tls.key`."
                    nullable: true
                    type: string
                  notAfter:
                    description: |-
                      When the server certificate expires, or a client or peer certificate whose renewal is overdue. The operator renews its
                      own certificates four months before they expire.
                    format: date-time
                    nullable: true
                    type: string
                  peers:
                    default: Plain
                    description: How members reach each other.
                    enum:
                    - Plain
                    - Mixed
                    - Secure
                    type: string
                type: object
              unusedApprovals:
                description: >-
                  Number of approvals of a recovery that came after the outage had ended. Such an
                  approval is void.
                format: int64
                minimum: 0.0
                type: integer
              version:
                description: Latest version of etcd that a member runs, or ran when it last answered.
                nullable: true
                type: string
              volumeSize:
                description: Requested size of the volumes; the largest, where they differ.
                type: string
            type: object
        title: EtcdCluster
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must have 45 characters or fewer: members and services are named after it"
          rule: size(self.metadata.name) <= 45
        - message: "metadata.name must begin with a letter and have only lower-case letters, digits and `-`: Services are named after it"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.size
        statusReplicasPath: .status.replicas
      status: {}
