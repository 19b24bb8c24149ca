# PodMonitors and alerts for etcd clusters and the operator. Requires the Prometheus operator:
#   kubectl apply -f kind-config/alerts.yaml -f kind-config/etcd-alerts.yaml
# By default, kube-prometheus-stack selects only objects labelled with its Helm release name, here `monitoring`, and
# silently ignores the rest:
#   kubectl label -f kind-config/alerts.yaml -f kind-config/etcd-alerts.yaml release=monitoring
# In a checkout, each runbook_url is a path in the repository. In a release, it is a URL.
# A cluster that the operator cannot observe has no quorum margin metric; EtcdReconcileStalled covers that case.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: etcd-operator}
  podMetricsEndpoints:
    - port: http
      honorLabels: true # keeps the etcd cluster's namespace label instead of the operator's
---
# Scrapes the etcd members. The alerts and dashboard select them by this job and the labels namespace, cluster and pod.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: etcd-members
  namespace: etcd-operator-system
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/managed-by: etcd-operator}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - {targetLabel: job, replacement: etcd-members}
        - {targetLabel: cluster, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: etcd-operator
  namespace: etcd-operator-system
spec:
  groups:
    - name: etcd-operator
      rules:
        - alert: EtcdQuorumLost
          expr: etcd_operator_cluster_quorum_margin < 0
          for: 15s
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/quorum-loss.md#quorum-is-lost
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has lost its quorum'
            description: 'Run kubectl -n {{ $labels.namespace }} describe etcdcluster {{ $labels.cluster }} to see what is lost and how to recover.'
        - alert: EtcdNoFaultTolerance
          expr: etcd_operator_cluster_quorum_margin == 0 and on (namespace, cluster) etcd_operator_cluster_members_wanted >= 3
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/quorum-loss.md#a-member-or-node-is-down
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} cannot lose another member without losing quorum'
        - alert: EtcdReconcileStalled
          expr: etcd_operator_cluster_seconds_since_successful_pass > 300
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#the-operator-is-not-reconciling
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has not been reconciled for 5 minutes'
        - alert: EtcdClusterNotRunning
          expr: max by (namespace, cluster, phase) (etcd_operator_cluster_phase{phase!~"Running|Stopped"}) > 0 unless on (namespace, cluster) etcd_operator_cluster_waiting{reason="OthersStay"}
          for: 30m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/not-ready.md#stuck-in-creating-scaling-or-upgrading
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has been {{ $labels.phase }} for 30 minutes'
        - alert: EtcdClusterPaused
          expr: etcd_operator_cluster_waiting{reason="Paused"} == 1
          for: 6h
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/not-ready.md#paused-or-waiting-for-a-maintenance-window
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has been paused for 6 hours: the operator is not repairing members or renewing certificates'
        - alert: EtcdDatabaseAlmostFull
          expr: etcd_operator_cluster_quota_used_ratio > 0.9
          for: 15m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/database-full.md#database-space-exceeded-nospace
            summary: 'a database of etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has reached 90 % of its quota'
            description: 'At 100 % etcd rejects writes. Increase spec.storage.size, or spec.options.quotaBackendBytes if it is set.'
        - alert: EtcdNotBackedUp
          expr: etcd_operator_cluster_backed_up == 0
          for: 15m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#no-recent-backup
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} has no recent backup'
            description: 'See the BackedUp condition of the EtcdCluster for the reason.'
        - alert: EtcdWritesNotStored
          expr: etcd_operator_cluster_writes_stored == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#no-recent-backup
            summary: 'continuous backup of etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} is not archiving writes'
            description: 'spec.backup.continuous is set. For the reason, run `kubectl logs` on the continuous backup pod, whose name ends with -follow.'
        - alert: EtcdCertificateEnds
          expr: etcd_operator_cluster_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#certificate-expired-x509-bad-certificate
            summary: 'the certificate of etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} expires within 14 days'
            description: 'See the CertificatesValid condition of the EtcdCluster for the reason.'
        - alert: EtcdMembersNotSpread
          expr: etcd_operator_cluster_members_spread == 0
          for: 30m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#members-share-a-node-or-zone
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} loses quorum if one node or zone fails'
            description: 'See the MembersSpread condition of the EtcdCluster for the node or zone, and the member to move.'
        - alert: EtcdCertificateRefused
          expr: etcd_operator_cluster_certificates_valid == 0
          for: 15m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#certificate-expired-x509-bad-certificate
            summary: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }} cannot use its configured certificate'
            description: 'See the CertificatesValid condition of the EtcdCluster for the reason.'
        - alert: EtcdDefinitionOutdated
          expr: min by (crd) (etcd_operator_crd_up_to_date) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#the-operator-is-not-reconciling
            summary: 'CustomResourceDefinition {{ $labels.crd }} is missing, or older than the etcd operator'
            description: 'With an outdated CRD, Kubernetes drops fields such as spec.tls and spec.backup from every object that is written. See the operator log for how to install the current CRD.'
        - alert: EtcdOperatorNoLeader
          expr: absent(etcd_operator_leading == 1)
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#the-operator-is-not-reconciling
            summary: 'no etcd operator replica is the leader'
        - alert: EtcdOperatorQueueBacklog
          expr: etcd_operator_queue_oldest_wait_seconds > 60
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#clusters-wait-in-the-operators-queue
            summary: 'etcd clusters wait for more than a minute to be reconciled by operator pod {{ $labels.pod }}'
        - alert: EtcdOperatorCacheNotSynced
          expr: etcd_operator_unsynced_caches > 0
          for: 10m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#the-operator-is-not-reconciling
            summary: 'a watch cache of etcd operator pod {{ $labels.pod }} has not synced for 10 minutes'
            description: 'The operator log and /readyz name the resource that cannot be listed.'
        - alert: EtcdOperatorClustersUnmanaged
          expr: etcd_operator_unmanaged_clusters > 0
          for: 10m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#no-operator-manages-a-cluster
            summary: 'etcd operator pod {{ $labels.pod }} reports clusters that it cannot claim, or that no shard has claimed'
            description: 'An unmanaged cluster gets no repairs, certificate renewals or backups. Check status.shardLease of the EtcdClusters.'
