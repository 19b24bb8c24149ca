apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    etcd.etcd.io/crd-revision: "50"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: etcdusers.etcd.etcd.io
spec:
  group: etcd.etcd.io
  names:
    kind: EtcdUser
    plural: etcdusers
    singular: etcduser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.secretName
      name: Secret
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdUserSpec via `CustomResource`
        properties:
          spec:
            description: Desired state of the user.
            properties:
              clusterRef:
                description: The EtcdCluster, in the same namespace. It must require client certificates.
                properties:
                  name:
                    description: Name of the EtcdCluster. A string.
                    type: string
                required:
                - name
                type: object
              permissions:
                description: Keys that the user can access. Defaults to none. A list.
                items:
                  description: Access to a single key, or to all keys with a prefix.
                  properties:
                    access:
                      default: ReadWrite
                      description: Operations that the user may perform on the keys. One of Read, Write, ReadWrite.
                      type: string
                    key:
                      description: A single key. Mutually exclusive with `prefix`. A string.
                      nullable: true
                      type: string
                    prefix:
                      description: >-
                        A key prefix, for example `/billing/`. An empty prefix matches all keys. A
                        string.
                      nullable: true
                      type: string
                  type: object
                type: array
            required:
            - clusterRef
            type: object
          status:
            default:
              observedGeneration: -1
            description: Observed state of the user.
            nullable: true
            properties:
              cluster:
                description: Name of the EtcdCluster in which the user exists.
                nullable: true
                type: string
              conditions:
                description: "Conditions of the user: Ready."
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
              observedGeneration:
                description: Generation of the spec that this status reflects.
                format: int64
                nullable: true
                type: integer
              secretName:
                description: >-
                  Name of the Secret that the user connects with. It contains `ca.crt`, `tls.crt`
                  and `tls.key`.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: EtcdUser
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name must have 63 characters or fewer, because it becomes the common
            name (CN) of the user's certificate
          rule: size(self.metadata.name) <= 63
        - message: >-
            metadata.name must not be root or client. These names are reserved for the
            operator and for the cluster's shared client certificate
          rule: "!(self.metadata.name in ['root', 'client'])"
    served: true
    storage: true
    subresources:
      status: {}
