apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    etcd.etcd.io/crd-revision: "50"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: etcdbackups.etcd.etcd.io
spec:
  group: etcd.etcd.io
  names:
    kind: EtcdBackup
    plural: etcdbackups
    singular: etcdbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.revision
      name: Revision
      type: integer
    - jsonPath: .status.size
      name: Size
      type: integer
    - jsonPath: .status.completed
      name: Completed
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .metadata.labels.etcd\.etcd\.io/trigger
      name: Trigger
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdBackupSpec via `CustomResource`
        properties:
          spec:
            description: Desired state of the backup.
            properties:
              clusterRef:
                description: The EtcdCluster to back up, in the same namespace.
                properties:
                  name:
                    description: Name of the EtcdCluster. A string.
                    type: string
                required:
                - name
                type: object
              store:
                description: Where to store the backup. Defaults to `spec.backup.store` of the cluster.
                nullable: true
                properties:
                  azure:
                    description: A container of Azure Blob Storage.
                    nullable: true
                    properties:
                      account:
                        description: Name of the storage account. Required if `serviceAccountName` is set. A string.
                        nullable: true
                        type: string
                      container:
                        description: Name of the container. A string.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The optional key ca.crt holds custom CA
                          certificates.
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the storage account. Needed only outside Azure's public cloud. A string.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the container. A string.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the container through Microsoft Entra Workload ID. An
                          account key is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
                        nullable: true
                        type: string
                    required:
                    - container
                    type: object
                  gcs:
                    description: A bucket of Google Cloud Storage.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket. A string.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the key service-account.json, which holds the key file of a Google service account. The optional key
                          ca.crt holds custom CA certificates.
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            type: string
                        required:
                        - name
                        type: object
                      prefix:
                        description: Folder in the bucket. A string.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the bucket through Workload Identity Federation. A key
                          file is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
                        nullable: true
                        type: string
                      workloadIdentityProvider:
                        description: |-
                          Workload identity provider of this Kubernetes cluster. On GKE:
                          projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere:
                          projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  s3:
                    description: An Amazon S3 or S3-compatible bucket.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket. A string.
                        type: string
                      checksums:
                        description: |-
                          Whether uploads include a SHA-256 checksum, which buckets with Object Lock require. Defaults to true only for
                          Amazon's endpoints, because some other stores reject the checksum. Either true or false.
                        nullable: true
                        type: boolean
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally, AWS_SESSION_TOKEN. The optional
                          key ca.crt holds custom CA certificates.
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: >-
                          URL of the store, for example https://s3.example.org. Defaults to Amazon S3. A
                          string.
                        nullable: true
                        type: string
                      forcePathStyle:
                        description: |-
                          Whether to use path-style URLs (HOST/BUCKET) instead of virtual-hosted URLs (BUCKET.HOST). Defaults to true if
                          `endpoint` is set. Without `endpoint`, a bucket with a dot in its name always uses path-style URLs. Either true or false.
                        nullable: true
                        type: boolean
                      kmsKeyId:
                        description: >-
                          ID or ARN of the KMS key to encrypt with. If set, `serverSideEncryption`
                          defaults to aws:kms. A string.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the bucket. A string.
                        nullable: true
                        type: string
                      region:
                        description: >-
                          Region of the bucket. Defaults to us-east-1. Amazon S3 and many S3-compatible
                          stores require the correct region. A string.
                        nullable: true
                        type: string
                      serverSideEncryption:
                        description: Server-side encryption mode of Amazon S3. One of AES256, aws:kms, aws:kms:dsse.
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the bucket through an IAM role or an EKS Pod Identity
                          association. Access keys are then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret. A string.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  volume:
                    description: A PersistentVolumeClaim in the namespace of the cluster.
                    nullable: true
                    properties:
                      claimName:
                        description: Name of the PersistentVolumeClaim. A string.
                        type: string
                      subPath:
                        description: Folder on the volume. A string.
                        nullable: true
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
            required:
            - clusterRef
            type: object
          status:
            description: Observed state of the backup.
            nullable: true
            properties:
              attempts:
                description: Number of pods that were started for the backup.
                format: int64
                minimum: 0.0
                type: integer
              authentication:
                description: |-
                  Whether etcd authentication was enabled. If so, clients of a cluster restored from this backup need
                  certificates.
                nullable: true
                type: boolean
              cluster:
                description: The cluster that was backed up, as NAMESPACE/NAME/UID.
                nullable: true
                type: string
              clusterID:
                description: |-
                  ID of the etcd cluster when the operator first saw this EtcdBackup. If the ID changes before the backup is
                  taken, for example through a restore, the backup fails.
                nullable: true
                type: string
              compactRevision:
                description: Revision up to which etcd's history was compacted when the backup was taken.
                format: int64
                nullable: true
                type: integer
              completed:
                description: Time at which the backup completed.
                format: date-time
                nullable: true
                type: string
              etcdVersion:
                description: etcd version of the member that was backed up.
                nullable: true
                type: string
              hash:
                description: Hash of all keys at `revision`, as `etcdctl endpoint hashkv` prints it.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              location:
                description: Location of the snapshot in the backup store.
                nullable: true
                type: string
              message:
                description: The reason why the backup is waiting or has failed.
                nullable: true
                type: string
              phase:
                default: Pending
                description: Summary of the backup's state.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                type: string
              reason:
                description: Why a backup is not complete.
                enum:
                - NotStarted
                - NoHealthyMember
                - MemberUnavailable
                - UploadFailed
                - RestoreSourceUnusable
                - EtcdutlMissing
                - AttemptFailed
                nullable: true
                type: string
              revision:
                description: etcd revision of the backup. It contains every write up to this revision.
                format: int64
                nullable: true
                type: integer
              sha256:
                description: SHA-256 of the database.
                nullable: true
                type: string
              size:
                description: Size of the snapshot in bytes, before it is compressed.
                format: int64
                nullable: true
                type: integer
              store:
                description: The store that holds the backup.
                nullable: true
                properties:
                  azure:
                    description: A container of Azure Blob Storage.
                    nullable: true
                    properties:
                      account:
                        description: Name of the storage account. Required if `serviceAccountName` is set.
                        nullable: true
                        type: string
                      container:
                        description: Name of the container.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The optional key ca.crt holds custom CA
                          certificates.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the storage account. Needed only outside Azure's public cloud.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the container.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the container through Microsoft Entra Workload ID. An
                          account key is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
                        nullable: true
                        type: string
                    required:
                    - container
                    type: object
                  gcs:
                    description: A bucket of Google Cloud Storage.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the key service-account.json, which holds the key file of a Google service account. The optional key
                          ca.crt holds custom CA certificates.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                      prefix:
                        description: Folder in the bucket.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the bucket through Workload Identity Federation. A key
                          file is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
                        nullable: true
                        type: string
                      workloadIdentityProvider:
                        description: |-
                          Workload identity provider of this Kubernetes cluster. On GKE:
                          projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere:
                          projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  s3:
                    description: An Amazon S3 or S3-compatible bucket.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket.
                        type: string
                      checksums:
                        description: |-
                          Whether uploads include a SHA-256 checksum, which buckets with Object Lock require. Defaults to true only for
                          Amazon's endpoints, because some other stores reject the checksum.
                        nullable: true
                        type: boolean
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally, AWS_SESSION_TOKEN. The optional
                          key ca.crt holds custom CA certificates.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the store, for example https://s3.example.org. Defaults to Amazon S3.
                        nullable: true
                        type: string
                      forcePathStyle:
                        description: |-
                          Whether to use path-style URLs (HOST/BUCKET) instead of virtual-hosted URLs (BUCKET.HOST). Defaults to true if
                          `endpoint` is set. Without `endpoint`, a bucket with a dot in its name always uses path-style URLs.
                        nullable: true
                        type: boolean
                      kmsKeyId:
                        description: >-
                          ID or ARN of the KMS key to encrypt with. If set, `serverSideEncryption`
                          defaults to aws:kms.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the bucket.
                        nullable: true
                        type: string
                      region:
                        description: >-
                          Region of the bucket. Defaults to us-east-1. Amazon S3 and many S3-compatible
                          stores require the correct region.
                        nullable: true
                        type: string
                      serverSideEncryption:
                        description: Server-side encryption mode of Amazon S3.
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the cluster's namespace that can access the bucket through an IAM role or an EKS Pod Identity
                          association. Access keys are then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  volume:
                    description: A PersistentVolumeClaim in the namespace of the cluster.
                    nullable: true
                    properties:
                      claimName:
                        description: Name of the PersistentVolumeClaim.
                        type: string
                      subPath:
                        description: Folder on the volume.
                        nullable: true
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
            type: object
        required:
        - spec
        title: EtcdBackup
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must have 60 characters or fewer: pods are named after it"
          rule: size(self.metadata.name) <= 60
    served: true
    storage: true
    subresources:
      status: {}
