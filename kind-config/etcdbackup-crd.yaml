apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    etcd.etcd.io/crd-revision: "27"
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
                        description: Name of the storage account, beside a serviceAccountName. A string.
                        nullable: true
                        type: string
                      container:
                        description: Name of the container. A string.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The key ca.crt may name authorities
                          of your own.
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the account, where it is not that of Azure's public cloud. A string.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the container. A string.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the namespace of the cluster that may use the container, by Microsoft Entra Workload ID. No
                          key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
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
                          Secret with the key service-account.json: the key file of a service account. The key ca.crt may name
                          authorities of your own.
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
                          ServiceAccount in the namespace of the cluster that may use the bucket, by Workload Identity Federation. No
                          key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
                        nullable: true
                        type: string
                      workloadIdentityProvider:
                        description: |-
                          How Google knows this Kubernetes cluster. On GKE projects/PROJECT/locations/LOCATION/clusters/CLUSTER, elsewhere
                          projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER. A string.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  s3:
                    description: A bucket of Amazon S3, or of any store that speaks its protocol.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket. A string.
                        type: string
                      checksums:
                        description: |-
                          Whether uploads carry a checksum (SHA-256), as buckets with Object Lock ask for. Defaults to true for
                          Amazon's own endpoints; some other stores refuse it. true or false.
                        nullable: true
                        type: boolean
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if there is
                          one. The key ca.crt may name authorities of your own.
                        properties:
                          name:
                            description: Name of the Secret. A string.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: >-
                          URL of the store, for example https://s3.example.org. Defaults to Amazon's. A
                          string.
                        nullable: true
                        type: string
                      forcePathStyle:
                        description: |-
                          Whether the bucket is named in the path of a URL and not in its host. Defaults to true when an
                          endpoint is set. Without one, it is always true for a bucket with a dot in its name. true or false.
                        nullable: true
                        type: boolean
                      kmsKeyId:
                        description: ID or ARN of the KMS key to encrypt with. Implies aws:kms. A string.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the bucket. A string.
                        nullable: true
                        type: string
                      region:
                        description: >-
                          Region of the bucket. Defaults to us-east-1. Many other stores want theirs as
                          well. A string.
                        nullable: true
                        type: string
                      serverSideEncryption:
                        description: How Amazon S3 encrypts what it stores. One of AES256, aws:kms, aws:kms:dsse.
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the namespace of the cluster that may use the bucket: with a role of IAM, or an
                          association of EKS Pod Identity. No keys are needed then; of the Secret only ca.crt and HTTPS_PROXY are read. A string.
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
                description: >-
                  Whether etcd's authentication was on. Clients of a cluster that begins with the
                  backup then need certificates.
                nullable: true
                type: boolean
              cluster:
                description: The cluster that was backed up, as NAMESPACE/NAME/UID.
                nullable: true
                type: string
              clusterID:
                description: >-
                  ID of the etcd cluster that there was when the backup was asked for. No other
                  one is backed up in its place.
                nullable: true
                type: string
              compactRevision:
                description: Revision up to which the history had been compacted by then.
                format: int64
                nullable: true
                type: integer
              completed:
                description: When the backup was complete.
                format: date-time
                nullable: true
                type: string
              etcdVersion:
                description: Version of etcd that the member ran.
                nullable: true
                type: string
              hash:
                description: Hash of all keys at that revision, as `etcdctl endpoint hashkv` prints it.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              location:
                description: Where the snapshot is.
                nullable: true
                type: string
              message:
                description: What is waited for, or why the backup failed.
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
                description: "Revision of etcd: every write up to it is in the backup."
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
                description: The store that has it.
                nullable: true
                properties:
                  azure:
                    description: A container of Azure Blob Storage.
                    nullable: true
                    properties:
                      account:
                        description: Name of the storage account, beside a serviceAccountName.
                        nullable: true
                        type: string
                      container:
                        description: Name of the container.
                        type: string
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The key ca.crt may name authorities
                          of your own.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the account, where it is not that of Azure's public cloud.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the container.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the namespace of the cluster that may use the container, by Microsoft Entra Workload ID. No
                          key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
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
                          Secret with the key service-account.json: the key file of a service account. The key ca.crt may name
                          authorities of your own.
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
                          ServiceAccount in the namespace of the cluster that may use the bucket, by Workload Identity Federation. No
                          key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
                        nullable: true
                        type: string
                      workloadIdentityProvider:
                        description: |-
                          How Google knows this Kubernetes cluster. On GKE projects/PROJECT/locations/LOCATION/clusters/CLUSTER, elsewhere
                          projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER.
                        nullable: true
                        type: string
                    required:
                    - bucket
                    type: object
                  s3:
                    description: A bucket of Amazon S3, or of any store that speaks its protocol.
                    nullable: true
                    properties:
                      bucket:
                        description: Name of the bucket.
                        type: string
                      checksums:
                        description: |-
                          Whether uploads carry a checksum (SHA-256), as buckets with Object Lock ask for. Defaults to true for
                          Amazon's own endpoints; some other stores refuse it.
                        nullable: true
                        type: boolean
                      credentialsSecretRef:
                        description: |-
                          Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if there is
                          one. The key ca.crt may name authorities of your own.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the store, for example https://s3.example.org. Defaults to Amazon's.
                        nullable: true
                        type: string
                      forcePathStyle:
                        description: |-
                          Whether the bucket is named in the path of a URL and not in its host. Defaults to true when an
                          endpoint is set. Without one, it is always true for a bucket with a dot in its name.
                        nullable: true
                        type: boolean
                      kmsKeyId:
                        description: ID or ARN of the KMS key to encrypt with. Implies aws:kms.
                        nullable: true
                        type: string
                      prefix:
                        description: Folder in the bucket.
                        nullable: true
                        type: string
                      region:
                        description: >-
                          Region of the bucket. Defaults to us-east-1. Many other stores want theirs as
                          well.
                        nullable: true
                        type: string
                      serverSideEncryption:
                        description: How Amazon S3 encrypts what it stores.
                        enum:
                        - AES256
                        - aws:kms
                        - aws:kms:dsse
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: |-
                          ServiceAccount in the namespace of the cluster that may use the bucket: with a role of IAM, or an
                          association of EKS Pod Identity. No keys are needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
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
