apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    etcd.etcd.io/crd-revision: "50"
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
    - jsonPath: .status.version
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
            description: Desired state of the etcd cluster. An object.
            properties:
              backup:
                description: Backup configuration of the cluster. An object.
                nullable: true
                properties:
                  compression:
                    description: >-
                      Compression of full backups. If unset, they are not compressed. One of Zstd,
                      Disabled.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  continuous:
                    description: |-
                      Continuous backup: stores every write within seconds and enables point-in-time recovery. `{}` enables it with
                      defaults. If unset, writes after the latest full backup are not backed up.
                    nullable: true
                    properties:
                      interval:
                        description: >-
                          Interval at which new writes are uploaded to the store, from `1s` to `5m`. A
                          string.
                        x-kubernetes-preserve-unknown-fields: true
                      keep:
                        description: >-
                          Length of the point-in-time recovery window, for example `36h` or `7d`. A
                          string.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  drill:
                    description: |-
                      Cron schedule for restore tests (drills), in UTC. A drill restores the latest backup into a temporary one-member
                      cluster, compares it with the backed-up data, and deletes that cluster. If unset, no drills run. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  encryption:
                    description: |-
                      Encrypts all full backups and the change log with your own keys, in any store. If never set, anyone who can read the
                      store can read the data. To stop encrypting, set this field to false. An object.
                    nullable: true
                    properties:
                      recipients:
                        description: |-
                          Public keys as `age-keygen` prints them (`age1…`), at most 16. The secret key of any one of them decrypts the
                          backups. A list.
                        items:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  identitySecretRef:
                    description: >-
                      Secret with `age-keygen` key files, used to decrypt backups for drills and
                      restores. Not needed to take backups. An object.
                    nullable: true
                    properties:
                      name:
                        description: Name of the Secret. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  keep:
                    description: >-
                      Retention policy for scheduled backups. Manual backups are kept until you
                      delete them from the store.
                    properties:
                      daily:
                        description: Number of days for which to keep the last backup of the day. A number.
                        x-kubernetes-preserve-unknown-fields: true
                      last:
                        description: Number of most recent backups to keep. A number.
                        x-kubernetes-preserve-unknown-fields: true
                      weekly:
                        description: Number of weeks for which to keep the last backup of the week. A number.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  maxAge:
                    description: |-
                      Maximum age of the latest backup, for example `13h` or `90m`. Beyond it, the BackedUp condition becomes False.
                      If unset, BackedUp becomes False one hour after two scheduled backups in a row were missed. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  resources:
                    description: |-
                      Resources of backup pods, replacing `spec.resources`. By default, they request at most 100m CPU and 128Mi of memory,
                      with the members' limits.
                    properties:
                      claims:
                        description: A list.
                        items:
                          description: An object.
                          properties:
                            name:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                            request:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      limits:
                        additionalProperties:
                          description: A string or a number.
                          x-kubernetes-preserve-unknown-fields: true
                        type: object
                      requests:
                        additionalProperties:
                          description: A string or a number.
                          x-kubernetes-preserve-unknown-fields: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  schedule:
                    description: |-
                      Cron schedule for backups, in UTC: minute, hour, day of month, month and day of week, for example `0 */6 * * *`.
                      If unset, backups are taken only for EtcdBackup objects. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  store:
                    description: The bucket or volume in which backups are stored.
                    properties:
                      azure:
                        description: A container of Azure Blob Storage.
                        nullable: true
                        properties:
                          account:
                            description: Name of the storage account. Required if `serviceAccountName` is set. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          container:
                            description: Name of the container. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          credentialsSecretRef:
                            description: |-
                              Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The optional key ca.crt holds custom CA
                              certificates. An object.
                            properties:
                              name:
                                description: Name of the Secret. A string.
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          endpoint:
                            description: URL of the storage account. Needed only outside Azure's public cloud. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          prefix:
                            description: Folder in the container. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serviceAccountName:
                            description: |-
                              ServiceAccount in the cluster's namespace that can access the container through Microsoft Entra Workload ID. An
                              account key is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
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
                              Secret with the key service-account.json, which holds the key file of a Google service account. The optional key
                              ca.crt holds custom CA certificates. An object.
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
                              ServiceAccount in the cluster's namespace that can access the bucket through Workload Identity Federation. A key
                              file is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          workloadIdentityProvider:
                            description: |-
                              Workload identity provider of this Kubernetes cluster. On GKE:
                              projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere:
                              projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      s3:
                        description: An Amazon S3 or S3-compatible bucket.
                        nullable: true
                        properties:
                          bucket:
                            description: Name of the bucket. A string.
                            x-kubernetes-preserve-unknown-fields: true
                          checksums:
                            description: |-
                              Whether uploads include a SHA-256 checksum, which buckets with Object Lock require. Defaults to true only for
                              Amazon's endpoints, because some other stores reject the checksum. Either true or false.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          credentialsSecretRef:
                            description: |-
                              Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally, AWS_SESSION_TOKEN. The optional
                              key ca.crt holds custom CA certificates. An object.
                            properties:
                              name:
                                description: Name of the Secret. A string.
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          endpoint:
                            description: >-
                              URL of the store, for example https://s3.example.org. Defaults to Amazon S3. A
                              string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          forcePathStyle:
                            description: |-
                              Whether to use path-style URLs (HOST/BUCKET) instead of virtual-hosted URLs (BUCKET.HOST). Defaults to true if
                              `endpoint` is set. Without `endpoint`, a bucket with a dot in its name always uses path-style URLs. Either true or false.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          kmsKeyId:
                            description: >-
                              ID or ARN of the KMS key to encrypt with. If set, `serverSideEncryption`
                              defaults to aws:kms. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          prefix:
                            description: Folder in the bucket. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          region:
                            description: >-
                              Region of the bucket. Defaults to us-east-1. Amazon S3 and many S3-compatible
                              stores require the correct region. A string.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serverSideEncryption:
                            description: Server-side encryption mode of Amazon S3. One of AES256, aws:kms, aws:kms:dsse.
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          serviceAccountName:
                            description: |-
                              ServiceAccount in the cluster's namespace that can access the bucket through an IAM role or an EKS Pod Identity
                              association. Access keys are then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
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
                description: Source of the cluster's initial data. If unset, the cluster starts empty.
                nullable: true
                properties:
                  join:
                    description: |-
                      A running etcd cluster to migrate from. It can be managed by any tool. The new members join that cluster, and
                      take over once you approve the removal of its old members. Ignored after this cluster has been bootstrapped.
                    nullable: true
                    properties:
                      endpoints:
                        description: |-
                          Client URLs of the running cluster, for example http://etcd.shop.svc:2379. One is enough: the other members are
                          discovered from it. A list.
                        items:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      secretRef:
                        description: |-
                          Secret with credentials for the running cluster, needed if that cluster uses TLS or authentication. Must be in
                          the same namespace, and requires TLS. Provide a client certificate (`ca.crt`, `tls.crt`, `tls.key`), a
                          login (`username`, `password`), or both. If peers use TLS, add `peer-ca.crt` and `peer-ca.key`. You can omit
                          `peer-ca.key` if the old members trust this cluster's peer CA. An object.
                        nullable: true
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  restore:
                    description: The backup to restore. Ignored once the cluster has been bootstrapped.
                    properties:
                      backupRef:
                        description: An EtcdBackup in the same namespace. An object.
                        nullable: true
                        properties:
                          name:
                            description: Name of the EtcdBackup. A string.
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      cluster:
                        description: >-
                          The cluster whose backup to restore, as NAMESPACE/NAME. It does not have to
                          exist any more. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      dataDir:
                        description: |-
                          Data directory of a stopped member on a volume: the directory that contains `member`, relative to the subPath.
                          Writes that are only in the member's WAL are restored too. Requires Kubernetes 1.29 or later. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      file:
                        description: |-
                          Path of an `etcdctl snapshot save` snapshot or of a member's `db` file, relative to the store's prefix or
                          subPath. A string.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      from:
                        description: Name of the backup, or `latest`. A string.
                        x-kubernetes-preserve-unknown-fields: true
                      identitySecretRef:
                        description: >-
                          Secret with the `age-keygen` key files that decrypt the backup. Defaults to
                          `spec.backup.identitySecretRef`. An object.
                        nullable: true
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      store:
                        description: The store that holds the backup.
                        nullable: true
                        properties:
                          azure:
                            description: A container of Azure Blob Storage.
                            nullable: true
                            properties:
                              account:
                                description: Name of the storage account. Required if `serviceAccountName` is set. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              container:
                                description: Name of the container. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              credentialsSecretRef:
                                description: |-
                                  Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The optional key ca.crt holds custom CA
                                  certificates. An object.
                                properties:
                                  name:
                                    description: Name of the Secret. A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              endpoint:
                                description: URL of the storage account. Needed only outside Azure's public cloud. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              prefix:
                                description: Folder in the container. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serviceAccountName:
                                description: |-
                                  ServiceAccount in the cluster's namespace that can access the container through Microsoft Entra Workload ID. An
                                  account key is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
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
                                  Secret with the key service-account.json, which holds the key file of a Google service account. The optional key
                                  ca.crt holds custom CA certificates. An object.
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
                                  ServiceAccount in the cluster's namespace that can access the bucket through Workload Identity Federation. A key
                                  file is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              workloadIdentityProvider:
                                description: |-
                                  Workload identity provider of this Kubernetes cluster. On GKE:
                                  projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere:
                                  projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          s3:
                            description: An Amazon S3 or S3-compatible bucket.
                            nullable: true
                            properties:
                              bucket:
                                description: Name of the bucket. A string.
                                x-kubernetes-preserve-unknown-fields: true
                              checksums:
                                description: |-
                                  Whether uploads include a SHA-256 checksum, which buckets with Object Lock require. Defaults to true only for
                                  Amazon's endpoints, because some other stores reject the checksum. Either true or false.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              credentialsSecretRef:
                                description: |-
                                  Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally, AWS_SESSION_TOKEN. The optional
                                  key ca.crt holds custom CA certificates. An object.
                                properties:
                                  name:
                                    description: Name of the Secret. A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              endpoint:
                                description: >-
                                  URL of the store, for example https://s3.example.org. Defaults to Amazon S3. A
                                  string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              forcePathStyle:
                                description: |-
                                  Whether to use path-style URLs (HOST/BUCKET) instead of virtual-hosted URLs (BUCKET.HOST). Defaults to true if
                                  `endpoint` is set. Without `endpoint`, a bucket with a dot in its name always uses path-style URLs. Either true or false.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              kmsKeyId:
                                description: >-
                                  ID or ARN of the KMS key to encrypt with. If set, `serverSideEncryption`
                                  defaults to aws:kms. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              prefix:
                                description: Folder in the bucket. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              region:
                                description: >-
                                  Region of the bucket. Defaults to us-east-1. Amazon S3 and many S3-compatible
                                  stores require the correct region. A string.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serverSideEncryption:
                                description: Server-side encryption mode of Amazon S3. One of AES256, aws:kms, aws:kms:dsse.
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              serviceAccountName:
                                description: |-
                                  ServiceAccount in the cluster's namespace that can access the bucket through an IAM role or an EKS Pod Identity
                                  association. Access keys are then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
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
                          The etcd revision or time to restore to. A time, such as 2026-12-20T10:03:00Z, requires continuous backup.
                          Defaults to the revision of the named backup. With `from: latest`, defaults to the last write that was backed
                          up. A string or a number.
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
                    description: Labels and annotations to add to the Service.
                    properties:
                      annotations:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels to add.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spec:
                    description: |-
                      Fields to set in the Service's spec, for example `type: LoadBalancer`. The operator manages the selector and
                      ports.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              commonMetadata:
                description: |-
                  Labels and annotations for every object that the operator creates. The same key in `podTemplate`, `storage` or
                  `clientService` takes precedence. A change restarts the members, like one of `podTemplate.metadata`.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      description: A string.
                      x-kubernetes-preserve-unknown-fields: true
                    description: Annotations to add.
                    type: object
                  labels:
                    additionalProperties:
                      description: A string.
                      x-kubernetes-preserve-unknown-fields: true
                    description: Labels to add.
                    type: object
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defragmentation:
                description: Whether the operator defragments members. One of Automatic, Disabled.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              image:
                description: |-
                  Container image of etcd. Without a tag or digest, the tag is `v` followed by the version. If unset, a running
                  cluster keeps the last image that its members ran. A string.
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                description: |-
                  Restricts the times at which the operator may restart or defragment healthy members. If unset, any time is
                  allowed. Repairs and scaling are never restricted.
                nullable: true
                properties:
                  windows:
                    description: |-
                      Time windows in which the operator may start to restart or defragment healthy members. If the list is empty (the
                      default), the user must approve each such operation with an annotation. A list.
                    items:
                      description: A recurring maintenance window. An object.
                      properties:
                        duration:
                          description: Length of the window, for example `4h` or `90m`. A string.
                          x-kubernetes-preserve-unknown-fields: true
                        schedule:
                          description: |-
                            Cron schedule on which the window opens (minute, hour, day of month, month, day of week), for example `0 2 * *
                            6`. A string.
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
                  If set, the operator creates a NetworkPolicy. Only members may then reach the peer port. `clientsFrom` and
                  `metricsFrom` list the sources that may reach the client and metrics ports. To remove the policy, set this
                  field to false. An object.
                nullable: true
                properties:
                  clientsFrom:
                    description: |-
                      Sources that may connect to the client port in addition to the operator, as in `ingress.from` of a
                      NetworkPolicy. Defaults to the last value, or else to all sources. A list.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                            except:
                              description: A list.
                              items:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              description: A list.
                              items:
                                properties:
                                  key:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    description: A list.
                                    items:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          properties:
                            matchExpressions:
                              description: A list.
                              items:
                                properties:
                                  key:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    description: A list.
                                    items:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  metricsFrom:
                    description: >-
                      Sources that may scrape metrics in addition to the operator. Defaults to the
                      last value, or else to all sources. A list.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                            except:
                              description: A list.
                              items:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              description: A list.
                              items:
                                properties:
                                  key:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    description: A list.
                                    items:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          properties:
                            matchExpressions:
                              description: A list.
                              items:
                                properties:
                                  key:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    description: A list.
                                    items:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                description: A string.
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
                      Amount of history that automatic compaction keeps: a duration such as 30m or 12h (a bare number means hours), or
                      a number of revisions. 0 keeps all history. Defaults to the last value, or else to one hour, or to 10000 revisions. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  compactHashCheck:
                    description: |-
                      Whether members compare hashes of their data after each compaction. The operator replaces a member that differs
                      from the majority. Defaults to true. Either true or false.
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
                      description: A string.
                      x-kubernetes-preserve-unknown-fields: true
                    description: |-
                      Additional etcd flags by name, for example `warning-apply-duration: 200ms`. The same name works for every etcd
                      release, with or without the `experimental-` prefix. Flags that the operator manages are rejected.
                    type: object
                  heartbeatIntervalMs:
                    description: >-
                      Heartbeat interval in milliseconds. Set it to about the round-trip time between
                      members. A number.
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
                      Space quota of the database in bytes. etcd rejects writes while the database exceeds it. The default depends on
                      the volume size, leaving room for the WAL and a second copy of the database: 256 MiB for a 1 GiB volume, and
                      (size - 512 MiB) / 2 for larger ones, up to 8 GiB. More than 8 GiB is not recommended. A number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  snapshotCount:
                    description: >-
                      Number of committed transactions between Raft snapshots. Defaults to 10000. A
                      number.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podTemplate:
                description: Labels, annotations and scheduling of the member pods.
                properties:
                  affinity:
                    description: >-
                      Affinity of the member pods. If podAntiAffinity is unset, members prefer to run
                      on different nodes.
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: A list.
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchFields:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  description: A number.
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                description: A list.
                                items:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchFields:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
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
                            description: A list.
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          description: A list.
                                          items:
                                            properties:
                                              key:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                description: A list.
                                                items:
                                                  description: A string.
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mismatchLabelKeys:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          description: A list.
                                          items:
                                            properties:
                                              key:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                description: A list.
                                                items:
                                                  description: A string.
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    topologyKey:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  description: A number.
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: A list.
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                mismatchLabelKeys:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                topologyKey:
                                  description: A string.
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: A list.
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          description: A list.
                                          items:
                                            properties:
                                              key:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                description: A list.
                                                items:
                                                  description: A string.
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mismatchLabelKeys:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          description: A list.
                                          items:
                                            properties:
                                              key:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              operator:
                                                description: A string.
                                                x-kubernetes-preserve-unknown-fields: true
                                              values:
                                                description: A list.
                                                items:
                                                  description: A string.
                                                  x-kubernetes-preserve-unknown-fields: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabels:
                                          additionalProperties:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      description: A list.
                                      items:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    topologyKey:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  description: A number.
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: A list.
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                mismatchLabelKeys:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      description: A list.
                                      items:
                                        properties:
                                          key:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          operator:
                                            description: A string.
                                            x-kubernetes-preserve-unknown-fields: true
                                          values:
                                            description: A list.
                                            items:
                                              description: A string.
                                              x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabels:
                                      additionalProperties:
                                        description: A string.
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  description: A list.
                                  items:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                topologyKey:
                                  description: A string.
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  imagePullSecrets:
                    description: >-
                      Secrets for pulling the etcd image and, in a quorum recovery, the operator's
                      image. A list.
                    items:
                      description: An object.
                      properties:
                        name:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  metadata:
                    description: Labels and annotations to add to the member pods.
                    properties:
                      annotations:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels to add.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodeSelector:
                    additionalProperties:
                      description: A string.
                      x-kubernetes-preserve-unknown-fields: true
                    description: Labels that a node must have to run a member.
                    type: object
                  priorityClassName:
                    description: PriorityClass of the member pods. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  securityContext:
                    description: |-
                      Security context of the member pods. By default, etcd runs as user and group 65532. Setting this field removes
                      that default. On OpenShift, set it to `{}` so that the platform can assign the IDs.
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroup:
                        description: A number.
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroupChangePolicy:
                        description: A string.
                        x-kubernetes-preserve-unknown-fields: true
                      runAsGroup:
                        description: A number.
                        x-kubernetes-preserve-unknown-fields: true
                      runAsNonRoot:
                        description: Either true or false.
                        x-kubernetes-preserve-unknown-fields: true
                      runAsUser:
                        description: A number.
                        x-kubernetes-preserve-unknown-fields: true
                      seLinuxChangePolicy:
                        description: A string.
                        x-kubernetes-preserve-unknown-fields: true
                      seLinuxOptions:
                        properties:
                          level:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          role:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          user:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          type:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroups:
                        description: A list.
                        items:
                          description: A number.
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroupsPolicy:
                        description: A string.
                        x-kubernetes-preserve-unknown-fields: true
                      sysctls:
                        description: A list.
                        items:
                          description: An object.
                          properties:
                            name:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: A string.
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          gmsaCredentialSpecName:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          hostProcess:
                            description: Either true or false.
                            x-kubernetes-preserve-unknown-fields: true
                          runAsUserName:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spec:
                    description: |-
                      Any other PodSpec field, such as sidecar containers, volumes or serviceAccountName. To add env, envFrom,
                      lifecycle or volumeMounts to the etcd container, list a container named `etcd`. To mount the data volume, use
                      the volume name `data`. etcd ignores ETCD_* variables, even from envFrom: use spec.options instead.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tolerations:
                    description: Tolerations of the member pods. A list.
                    items:
                      properties:
                        effect:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        key:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        operator:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        tolerationSeconds:
                          description: A number.
                          x-kubernetes-preserve-unknown-fields: true
                        value:
                          description: A string.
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
                              description: A list.
                              items:
                                properties:
                                  key:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  operator:
                                    description: A string.
                                    x-kubernetes-preserve-unknown-fields: true
                                  values:
                                    description: A list.
                                    items:
                                      description: A string.
                                      x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabels:
                              additionalProperties:
                                description: A string.
                                x-kubernetes-preserve-unknown-fields: true
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        matchLabelKeys:
                          description: A list.
                          items:
                            description: A string.
                            x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        maxSkew:
                          description: A number.
                          x-kubernetes-preserve-unknown-fields: true
                        minDomains:
                          description: A number.
                          x-kubernetes-preserve-unknown-fields: true
                        nodeAffinityPolicy:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        nodeTaintsPolicy:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        topologyKey:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        whenUnsatisfiable:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replaceMemberAfter:
                description: |-
                  How long a voter may be down before the operator replaces it, such as 2h, or Never. Defaults to 30m. The operator
                  replaces it only if the cluster has quorum and a successor has room, and retains its volume. A string.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              resources:
                description: |-
                  Resource requests and limits of each member's container. A memory limit also sets GOMEMLIMIT, to
                  90 % of it.
                properties:
                  claims:
                    description: A list.
                    items:
                      description: An object.
                      properties:
                        name:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        request:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  limits:
                    additionalProperties:
                      description: A string or a number.
                      x-kubernetes-preserve-unknown-fields: true
                    type: object
                  requests:
                    additionalProperties:
                      description: A string or a number.
                      x-kubernetes-preserve-unknown-fields: true
                    type: object
                type: object
                x-kubernetes-preserve-unknown-fields: true
              size:
                description: >-
                  Number of members, 0 to 9. 0 stops the cluster and keeps its volumes. If unset,
                  3, or the last size if that is larger. A number.
                type: integer
              storage:
                description: Persistent storage of the members. An object.
                properties:
                  metadata:
                    description: >-
                      Labels and annotations to add to the PersistentVolumeClaims, for example for
                      backup or cost tools.
                    properties:
                      annotations:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels to add.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  retentionPolicy:
                    description: >-
                      Whether the volumes are kept or deleted when the EtcdCluster is deleted. One of
                      Retain, Delete.
                    x-kubernetes-preserve-unknown-fields: true
                  size:
                    description: |-
                      Size of each volume. Increasing the size requires a StorageClass that allows volume expansion. Members then
                      restart one at a time to get a larger database quota, unless spec.options.quotaBackendBytes is set. Decreasing
                      the size requires that the database still fits. Members are then replaced one at a time. A string.
                    x-kubernetes-preserve-unknown-fields: true
                  storageClassName:
                    description: |-
                      StorageClass of the volumes. Defaults to the last value, or else to the default StorageClass. After a change, the operator replaces the
                      members one at a time. A string.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: |-
                  TLS for client and peer connections. If unset, a new cluster requires TLS and client certificates, and a running
                  cluster keeps its settings. With `mode: Disabled`, anyone who can reach the ports can read and write all data. An object.
                nullable: true
                properties:
                  clientCertificates:
                    description: >-
                      Whether clients must present a certificate. The Secret named in
                      `status.tls.clientSecretName` contains one. Either true or false.
                    x-kubernetes-preserve-unknown-fields: true
                  clientSecretMetadata:
                    description: >-
                      Labels and annotations for the client Secret alone, for example to let a
                      replicator copy it to another namespace.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          description: A string.
                          x-kubernetes-preserve-unknown-fields: true
                        description: Labels to add.
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dnsNames:
                    description: >-
                      Additional DNS names and IP addresses at which clients reach the cluster, for
                      example those of a load balancer. A list.
                    items:
                      description: A string.
                      x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  issuerRef:
                    description: >-
                      cert-manager issuer that signs the server certificate. To stop using it, set
                      this field to false. An object.
                    nullable: true
                    properties:
                      group:
                        description: >-
                          API group of the issuer. Defaults to `cert-manager.io`; set it for an external
                          issuer. A string.
                        x-kubernetes-preserve-unknown-fields: true
                      kind:
                        description: "Kind of the issuer: `Issuer` (in the cluster's namespace), `ClusterIssuer`, or the kind of an external issuer. A string."
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: Name of the issuer. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  mode:
                    description: >-
                      Whether clients connect over TLS. Changing this field restarts the members one
                      at a time. One of Required, Preferred, Disabled.
                    x-kubernetes-preserve-unknown-fields: true
                  secretRef:
                    description: |-
                      Secret with the server certificate, in cert-manager's layout: `tls.crt`, `tls.key` and, unless clients already
                      trust the CA, `ca.crt`. By default, the operator creates a CA for each cluster. To return to that, set this
                      field to false. An object.
                    nullable: true
                    properties:
                      name:
                        description: Name of the Secret. A string.
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  trustIssuerForClients:
                    description: |-
                      Whether members accept client certificates signed by the `issuerRef` issuer or by the CA in `secretRef`. Any
                      such certificate then grants full access or, with etcd authentication, the access of the user in its common
                      name. Defaults to false, except in existing clusters that already accept these certificates. Either true or false.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  trustJoinedCAForClients:
                    description: |-
                      Whether members accept client certificates signed by the CA of the etcd cluster that they joined (see
                      `spec.bootstrap.join.secretRef`). If never set, members accept these certificates, and the `CertificatesValid`
                      condition warns about it. Either true or false.
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              version:
                description: |-
                  Version of etcd, for example 3.6.18. It may be changed to any supported patch release, and to the next or
                  the previous minor release; members are then restarted one at a time. If unset, a running cluster keeps its version. A string.
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              observedGeneration: -1
            description: Observed state of the etcd cluster.
            nullable: true
            properties:
              backup:
                description: Backups of the cluster.
                nullable: true
                properties:
                  continuous:
                    description: Status of continuous backup, if it is enabled.
                    nullable: true
                    properties:
                      following:
                        description: "Whether continuous backup is up to date: the store has all writes except those of the last few seconds."
                        type: boolean
                      since:
                        description: |-
                          Earliest time available for point-in-time recovery, within the retention period (`spec.backup.continuous.keep`).
                          Times before `uninterruptedSince` cannot be restored if archiving was interrupted then.
                        format: date-time
                        nullable: true
                        type: string
                      uninterruptedSince:
                        description: |-
                          End of the last interruption of archiving, such as a restart of the continuous backup pod. While `following` is
                          true, every later time within the retention period can be restored.
                        format: date-time
                        nullable: true
                        type: string
                    required:
                    - following
                    type: object
                  drill:
                    description: Status of the last restore test (drill).
                    nullable: true
                    properties:
                      backup:
                        description: The backup that was restored.
                        nullable: true
                        type: string
                      ended:
                        description: Time at which the drill finished.
                        format: date-time
                        nullable: true
                        type: string
                      message:
                        description: The reason why the drill failed or was inconclusive.
                        nullable: true
                        type: string
                      passed:
                        description: Whether the restored cluster had everything that was backed up.
                        nullable: true
                        type: boolean
                      scheduled:
                        description: Scheduled time of the most recently started restore test (drill).
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                  last:
                    description: Name of the latest complete backup.
                    nullable: true
                    type: string
                  next:
                    description: Time at which the next scheduled backup is due.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: Revision up to which the latest backup contains every write.
                    format: int64
                    nullable: true
                    type: integer
                  scheduled:
                    description: Scheduled time of the last backup that was started by the cron schedule.
                    format: date-time
                    nullable: true
                    type: string
                  time:
                    description: Point in time that the data in the latest backup reflects.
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
                  Conditions of the cluster: Available, Progressing, Degraded and Ready; also BackedUp if backups are scheduled,
                  CertificatesValid if TLS is used, MembersSpread with three or more members, BootstrapSourcePending until a new
                  cluster has restored or joined its source, and SplitBrain if external members have formed a second cluster.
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
              deadline:
                description: |-
                  Time by which the operator expects to make the cluster Ready without help. After that, `nextSteps` asks for a
                  diagnosis, and the operator keeps trying.
                format: date-time
                nullable: true
                type: string
              endpoints:
                description: URLs that clients connect to.
                items:
                  type: string
                type: array
              failureTolerance:
                description: >-
                  How many nodes and zones can fail without a loss of quorum, with the current
                  voters.
                nullable: true
                properties:
                  nodes:
                    default: 0
                    description: Number of nodes that can fail.
                    format: int64
                    minimum: 0.0
                    type: integer
                  zones:
                    description: |-
                      Number of zones that can fail. Absent unless the operator can read the label `topology.kubernetes.io/zone` of
                      every member's node.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              guest:
                description: |-
                  Whether this EtcdCluster only adds members to an etcd cluster that is managed elsewhere, as after
                  `spec.bootstrap.join`. That cluster's external members also hold the data and could continue on their own. Stays
                  true until the last of them is removed, which needs the user's approval.
                type: boolean
              join:
                description: >-
                  Information about the existing etcd cluster that this EtcdCluster joined
                  through `spec.bootstrap.join`.
                properties:
                  authentication:
                    description: |-
                      Whether authentication was already enabled in the joined cluster or in the restored backup. If so, the
                      operator never disables authentication, and keeps the client certificates that it needs to log in.
                    type: boolean
                  removalApprovedAt:
                    description: |-
                      Time at which the operator saw the approval to remove the members that this cluster is migrating from. The
                      removal waits for a backup taken after this time. Absent if `spec.backup` is not set.
                    format: date-time
                    nullable: true
                    type: string
                  users:
                    description: |-
                      etcd users that already existed in the joined cluster and were managed by that cluster's EtcdUser objects. The
                      operator leaves such a user unchanged until an EtcdUser of the same name is created for this cluster.
                    items:
                      type: string
                    type: array
                type: object
              keptVolumes:
                description: |-
                  PersistentVolumes that the operator retained, because they may hold the only copy of some writes.
                  Delete them when they are no longer needed.
                items:
                  type: string
                type: array
              leaderID:
                description: Member ID of the leader, in hexadecimal.
                nullable: true
                type: string
              loggedRevision:
                description: |-
                  Last etcd revision that continuous backup has stored. Set in two cases: while quorum is lost, to compare the
                  backup with the surviving members' data, and after continuous backup is disabled, because this revision can
                  still be restored.
                format: int64
                nullable: true
                type: integer
              lostAtIndex:
                description: |-
                  Highest committed Raft index known to any member. Set only while quorum is lost. The operator uses this index as
                  the ID of the outage.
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
                        Whether the member lost its data and then bootstrapped a separate, empty cluster. The operator ignores such a
                        member's responses until the member is replaced. Only earlier operator releases set this field.
                      type: boolean
                    dbSize:
                      description: Size of the member's database in bytes, accurate to within 10%.
                      format: int64
                      nullable: true
                      type: integer
                    endpoints:
                      description: >-
                        Client URLs of the member. Set only for external members, which this operator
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
                      description: >-
                        Time at which the member stopped responding, or was promoted without having
                        responded. Absent while it responds.
                      format: date-time
                      nullable: true
                      type: string
                    learner:
                      default: false
                      description: Whether the member is a learner, which does not vote.
                      type: boolean
                    learnerSince:
                      description: |-
                        Time at which this learner's database last grew, or at which the member became a learner if the database has not
                        grown since. Absent for a voting member.
                      format: date-time
                      nullable: true
                      type: string
                    message:
                      description: Reason why the member is unhealthy.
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
              membershipChange:
                description: >-
                  Progress of adding, removing or replacing members. Absent while the members
                  match the spec.
                nullable: true
                properties:
                  failedNodes:
                    description: Nodes whose kubelet did not start a member's pod. New members avoid them.
                    items:
                      type: string
                    type: array
                  misplacedVolumes:
                    description: |-
                      UIDs of the PersistentVolumeClaims of new members that were scheduled where they lower that tolerance. After
                      two, the operator accepts any placement.
                    items:
                      type: string
                    type: array
                  rejectedSince:
                    description: |-
                      Time since which etcd has rejected the next step, although all voters are healthy. After two minutes, the
                      operator restarts one follower, which renews its connections.
                    format: date-time
                    nullable: true
                    type: string
                  replaceAt:
                    description: >-
                      Time at which the operator replaces a voter that is down, if its successor has
                      room.
                    format: date-time
                    nullable: true
                    type: string
                  tolerance:
                    default:
                      nodes: 0
                    description: Failure tolerance from before the change, which the operator tries to keep.
                    properties:
                      nodes:
                        default: 0
                        description: Number of nodes that can fail.
                        format: int64
                        minimum: 0.0
                        type: integer
                      zones:
                        description: |-
                          Number of zones that can fail. Absent unless the operator can read the label `topology.kubernetes.io/zone` of
                          every member's node.
                        format: int64
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  unscheduled:
                    description: New member that found no node or volume. It joins etcd once it has both.
                    nullable: true
                    properties:
                      message:
                        default: ""
                        description: Reason why the pod could not run.
                        type: string
                      name:
                        default: ""
                        description: Name of the member and of its pod.
                        type: string
                    type: object
                  voters:
                    default: 0
                    description: >-
                      Highest number of voters that the cluster has had during the change, up to
                      `spec.size`.
                    format: int64
                    minimum: 0.0
                    type: integer
                type: object
              nextSteps:
                description: >-
                  Steps that the user can take against the cluster's problems. A cluster that is
                  not Ready has a step or a `deadline`.
                items:
                  description: >-
                    One way out of a problem. Steps with the same `reason` are alternatives, and
                    the recommended one is listed first.
                  properties:
                    actions:
                      default: []
                      description: Actions to take, in order. Each action has exactly one field.
                      items:
                        description: One action of a step.
                        oneOf:
                        - required:
                          - annotate
                        - required:
                          - removeAnnotation
                        - required:
                          - patchSpec
                        - required:
                          - delete
                        - required:
                          - provide
                        - required:
                          - etcdctl
                        properties:
                          annotate:
                            description: Set an annotation on the EtcdCluster.
                            properties:
                              key:
                                description: Key of the annotation.
                                type: string
                              value:
                                description: Value of the annotation. If absent, use the current time.
                                nullable: true
                                type: string
                            required:
                            - key
                            type: object
                          delete:
                            description: Delete an object in the cluster's namespace.
                            properties:
                              name:
                                description: Name of the object.
                                type: string
                              resource:
                                description: The resource, as kubectl accepts it, such as `pod`, `pvc` or `etcdcluster`.
                                type: string
                            required:
                            - name
                            - resource
                            type: object
                          etcdctl:
                            description: Run etcdctl against the cluster.
                            properties:
                              args:
                                description: The command's arguments.
                                items:
                                  type: string
                                type: array
                            required:
                            - args
                            type: object
                          patchSpec:
                            description: Edit the spec.
                            properties:
                              patch:
                                description: A JSON merge patch for `spec`.
                                type: string
                            required:
                            - patch
                            type: object
                          provide:
                            description: Provide something that has no single command.
                            properties:
                              need:
                                description: Kind of need. The reference of conditions explains each value.
                                type: string
                              subject:
                                description: The pod, member or node that the need is about.
                                nullable: true
                                type: string
                            required:
                            - need
                            type: object
                          removeAnnotation:
                            description: Remove an annotation from the EtcdCluster.
                            properties:
                              key:
                                description: Key of the annotation.
                                type: string
                            required:
                            - key
                            type: object
                        type: object
                      type: array
                    goal:
                      default: ""
                      description: Purpose of the step.
                      type: string
                    loses:
                      default: Nothing
                      description: |-
                        The most that the step can lose: Nothing, OneCopy (the data of one member, which others have too), RecentWrites or
                        AllData.
                      type: string
                    reason:
                      default: ""
                      description: Reason of the condition that describes the problem.
                      type: string
                  type: object
                type: array
              observedGeneration:
                description: Generation of the spec that this status reflects.
                format: int64
                nullable: true
                type: integer
              pendingApprovals:
                description: >-
                  Annotations that the user can set to approve a pending action. The recommended
                  annotation is listed first.
                items:
                  description: |-
                    An action that is waiting for the user's approval, such as a quorum recovery. To approve the action, set the
                    annotation named in `annotation` on the EtcdCluster.
                  properties:
                    annotation:
                      description: Key of the annotation.
                      type: string
                    reason:
                      description: >-
                        Machine-readable reason why approval is needed. For details, see the status
                        condition with the same `reason`.
                      type: string
                    value:
                      description: >-
                        Value to set the annotation to. If absent, set the annotation to the current
                        time.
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
              plannedRestart:
                description: >-
                  Healthy member that the operator has just restarted. Until its deadline, it
                  does not make the cluster Degraded.
                nullable: true
                properties:
                  deadline:
                    description: Time from which the member counts as unhealthy if it has not returned.
                    format: date-time
                    nullable: true
                    type: string
                  member:
                    default: ""
                    description: Name of the member.
                    type: string
                  pod:
                    default: ""
                    description: UID of the pod that the operator deleted.
                    type: string
                type: object
              readyReplicas:
                default: 0
                description: >-
                  Number of voting members that were healthy when last checked. Never exceeds the
                  number of running pods.
                format: int64
                minimum: 0.0
                type: integer
              recoveredAt:
                description: >-
                  Time of the last quorum recovery. Backups taken before this time may contain
                  writes that the recovery lost.
                format: date-time
                nullable: true
                type: string
              recoveries:
                description: "Number of quorum recoveries: restarts of the cluster from one surviving member."
                format: int64
                minimum: 0.0
                type: integer
              refusedVolumeSize:
                description: |-
                  A value of `spec.storage.size` that the operator refused because the database did not fit. The refusal stands
                  until the spec has another size.
                nullable: true
                type: string
              replicas:
                default: 0
                description: Number of members, including learners, as reported by etcd.
                format: int64
                minimum: 0.0
                type: integer
              restore:
                description: The last restore, or the one in progress.
                nullable: true
                properties:
                  blockedSince:
                    description: >-
                      Time since which the restore has been blocked by a problem that the user must
                      fix.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: |-
                      Details about the restore: why the request is blocked or rejected, or why the last attempt failed. After a
                      completed restore, the message lists any backups that had to be skipped.
                    nullable: true
                    type: string
                  phase:
                    default: Pending
                    description: Phase of the restore. Completed and Rejected are final.
                    enum:
                    - Pending
                    - Restoring
                    - Reverting
                    - Completed
                    - Rejected
                    type: string
                  request:
                    description: >-
                      Value of the `etcd.etcd.io/restore` annotation that requested the restore.
                      Absent for `spec.bootstrap.restore`.
                    nullable: true
                    type: string
                  requestedAt:
                    description: When the operator first saw the request.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: Revision of the original cluster up to which the data was restored.
                    format: int64
                    nullable: true
                    type: integer
                  revisionAtRequest:
                    description: Revision of the cluster when a higher revision was requested.
                    format: int64
                    nullable: true
                    type: integer
                  time:
                    description: |-
                      Point in time that the data was restored to. Every write acknowledged up to this time is included. Absent if the
                      restore source has no timestamps.
                    format: date-time
                    nullable: true
                    type: string
                type: object
              retentionPolicy:
                description: |-
                  Whether volumes are kept or deleted when their cluster is deleted. Regardless of this policy, removing a single
                  member deletes its volume, because the other members hold all committed data. Members that are removed by a quorum
                  recovery keep their volumes.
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
                description: |-
                  Number of quorum recoveries whose leftover volumes the operator has protected from deletion. A recovery leaves
                  volumes behind because it removes all members but one.
                format: int64
                minimum: 0.0
                type: integer
              shardLease:
                description: |-
                  Lease (NAMESPACE/NAME) that identifies which operator shard manages this cluster. The value is `none` while the
                  cluster moves between shards. The field is absent if the operator is not sharded.
                nullable: true
                type: string
              tls:
                description: State of TLS. Present only if the members have certificates.
                nullable: true
                properties:
                  clientSecretName:
                    description: >-
                      Name of the Secret that clients connect with. It contains `ca.crt`, `tls.crt`
                      and `tls.key`.
                    nullable: true
                    type: string
                  notAfter:
                    description: |-
                      Expiry time of the server certificate. If one of the operator's client or peer certificates is overdue for
                      renewal and expires sooner, this field shows that earlier time instead. Renewal is due four months before
                      expiry. If the server certificate outlives every CA in ca.crt, the last CA's expiry time counts too.
                    format: date-time
                    nullable: true
                    type: string
                  peers:
                    default: Plain
                    description: Whether peer connections between members use TLS.
                    enum:
                    - Plain
                    - Mixed
                    - Secure
                    type: string
                type: object
              unusedApprovals:
                description: |-
                  Number of values of the `recover-quorum` annotation that expired, because the outage ended or the member to
                  recover from changed.
                format: int64
                minimum: 0.0
                type: integer
              version:
                description: Highest etcd version that any member runs, or ran when it last responded.
                nullable: true
                type: string
              volumeSize:
                description: |-
                  Storage size that the members' PersistentVolumeClaims request. If they request different sizes, the largest is
                  shown.
                type: string
            type: object
        title: EtcdCluster
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name must have 45 characters or fewer, because members and Services
            are named after the cluster
          rule: size(self.metadata.name) <= 45
        - message: >-
            metadata.name must begin with a letter and have only lower-case letters, digits
            and `-`, because Services are named after the cluster
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.size
        statusReplicasPath: .status.replicas
      status: {}
