# Alerts on etcd's own metrics: slow disks, slow peers, leader changes and failed requests.
#   kubectl apply -f kind-config/alerts.yaml -f kind-config/etcd-alerts.yaml
# These are etcd's own rules, from https://github.com/etcd-io/etcd/tree/c34dc7ee0048/contrib/mixin, Copyright The etcd
# Authors, Apache-2.0. Changes: they select the members scraped by the PodMonitor `etcd-members` in alerts.yaml, identify a
# cluster by namespace and a member by pod, and give remedies for this operator. etcdGRPCRequestsSlow uses the apply
# duration, because etcd measures whole requests only with `metrics: extensive`, which uses more memory.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: etcd-members
  namespace: etcd-operator-system
spec:
  groups:
    - name: etcd-members
      rules:
        - alert: etcdMembersDown
          expr: |-
            max without (endpoint) (
              sum without (instance, pod) (up{job="etcd-members"} == bool 0)
            or
              count without (To) (
                sum without (instance, pod) (rate(etcd_network_peer_sent_failures_total{job="etcd-members"}[120s])) > 0.01
              )
            )
            > 0
          for: 20m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/quorum-loss.md#a-member-or-node-is-down
            summary: 'etcd cluster members are down.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: members are down ({{ $value }}).'
        - alert: etcdInsufficientMembers
          expr: |-
            sum(up{job="etcd-members"} == bool 1) without (instance, pod) < ((count(up{job="etcd-members"}) without (instance, pod) + 1) / 2)
          for: 3m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/quorum-loss.md#quorum-is-lost
            summary: 'etcd cluster has insufficient number of members.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: insufficient members ({{ $value }}).'
        - alert: etcdNoLeader
          expr: |-
            etcd_server_has_leader{job="etcd-members"} == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/quorum-loss.md#quorum-is-lost
            summary: 'etcd cluster has no leader.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: member {{ $labels.pod }} has no leader.'
        - alert: etcdHighNumberOfLeaderChanges
          expr: |-
            increase((max without (instance, pod) (etcd_server_leader_changes_seen_total{job="etcd-members"}) or 0*absent(etcd_server_leader_changes_seen_total{job="etcd-members"}))[15m:1m]) >= 4
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#frequent-leader-elections
            summary: 'etcd cluster has high number of leader changes.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: {{ $value }} leader changes within the last 15 minutes. Frequent elections may be a sign of insufficient resources, high network latency, or disruptions by other components and should be investigated.'
        # Excludes "Authenticate": the operator calls it to probe whether authentication is enabled, and it fails if not.
        # Excludes "Snapshot": the operator cancels that call during a NOSPACE alarm.
        - alert: etcdHighNumberOfFailedGRPCRequests
          expr: |-
            100 * sum(rate(grpc_server_handled_total{job="etcd-members", grpc_method!~"Authenticate|Snapshot", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m])) without (grpc_type, grpc_code)
              /
            sum(rate(grpc_server_handled_total{job="etcd-members"}[5m])) without (grpc_type, grpc_code)
              > 1
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster has high number of failed grpc requests.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: {{ $value }}% of requests for {{ $labels.grpc_method }} failed on {{ $labels.pod }}.'
        - alert: etcdHighNumberOfFailedGRPCRequests
          expr: |-
            100 * sum(rate(grpc_server_handled_total{job="etcd-members", grpc_method!~"Authenticate|Snapshot", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m])) without (grpc_type, grpc_code)
              /
            sum(rate(grpc_server_handled_total{job="etcd-members"}[5m])) without (grpc_type, grpc_code)
              > 5
          for: 5m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster has high number of failed grpc requests.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: {{ $value }}% of requests for {{ $labels.grpc_method }} failed on {{ $labels.pod }}.'
        - alert: etcdGRPCRequestsSlow
          expr: |-
            histogram_quantile(0.99, sum(rate(etcd_server_apply_duration_seconds_bucket{job="etcd-members"}[5m])) without (version, success))
            > 0.15
          for: 10m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd requests are slow.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: 99th percentile apply duration of {{ $labels.op }} requests on {{ $labels.pod }} is {{ $value }}s.'
        - alert: etcdMemberCommunicationSlow
          expr: |-
            histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-members"}[5m]))
            > 0.15
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster member communication is slow.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: member communication with {{ $labels.To }} is taking {{ $value }}s on {{ $labels.pod }}.'
        - alert: etcdHighNumberOfFailedProposals
          expr: |-
            rate(etcd_server_proposals_failed_total{job="etcd-members"}[15m]) > 5
          for: 15m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#frequent-leader-elections
            summary: 'etcd cluster has high number of proposal failures.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: {{ $value }} proposal failures within the last 30 minutes on {{ $labels.pod }}.'
        - alert: etcdHighFsyncDurations
          expr: |-
            histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-members"}[5m]))
            > 0.5
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster 99th percentile fsync durations are too high.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: 99th percentile fsync durations are {{ $value }}s on {{ $labels.pod }}.'
        - alert: etcdHighFsyncDurations
          expr: |-
            histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-members"}[5m]))
            > 1
          for: 10m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster 99th percentile fsync durations are too high.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: 99th percentile fsync durations are {{ $value }}s on {{ $labels.pod }}.'
        - alert: etcdHighCommitDurations
          expr: |-
            histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job="etcd-members"}[5m]))
            > 0.25
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/by-alert.md#high-latency-request-timed-out
            summary: 'etcd cluster 99th percentile commit durations are too high.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: 99th percentile commit durations {{ $value }}s on {{ $labels.pod }}.'
        - alert: etcdDatabaseQuotaLowSpace
          expr: |-
            (last_over_time(etcd_mvcc_db_total_size_in_bytes{job="etcd-members"}[5m]) / last_over_time(etcd_server_quota_backend_bytes{job="etcd-members"}[5m]))*100 > 95
          for: 10m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/runbooks/database-full.md#database-space-exceeded-nospace
            summary: 'etcd cluster database is running full.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: the database of {{ $labels.pod }} is at {{ $value | humanize }} % of its quota, and etcd rejects writes when it is full. Increase spec.storage.size, or delete keys and compact the history.'
        - alert: etcdExcessiveDatabaseGrowth
          expr: |-
            predict_linear(etcd_mvcc_db_total_size_in_bytes{job="etcd-members"}[4h], 4*60*60) > etcd_server_quota_backend_bytes{job="etcd-members"}
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/database-full.md#database-space-exceeded-nospace
            summary: 'etcd cluster database growing very fast.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: Predicting running out of disk space in the next four hours, based on write observations within the past four hours on {{ $labels.pod }}, please check as it might be disruptive.'
        - alert: etcdDatabaseHighFragmentationRatio
          expr: |-
            (last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd-members"}[5m]) / last_over_time(etcd_mvcc_db_total_size_in_bytes{job="etcd-members"}[5m])) < 0.5 and etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd-members"} > 104857600
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/runbooks/database-full.md#database-space-exceeded-nospace
            summary: 'etcd database size in use is less than 50% of the actual allocated storage.'
            description: 'etcd cluster {{ $labels.namespace }}/{{ $labels.cluster }}: database size in use on {{ $labels.pod }} is {{ $value | humanizePercentage }} of the actual allocated disk space, and the operator reclaims the rest by defragmenting unless spec.defragmentation is Disabled.'
