# Alert test cases. `promtool test rules` runs them against the rules in kind-config (see alerts.rs).
# Each expression lists all alerts that are firing at its evaluation time.
rule_files: [rules.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster is quiet
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_operator_cluster_quorum_margin{namespace="a", cluster="db"}', values: 1x60}
      - {series: 'etcd_operator_cluster_members_wanted{namespace="a", cluster="db"}', values: 3x60}
      - {series: 'etcd_operator_cluster_phase{namespace="a", cluster="db", phase="Running"}', values: 1x60}
      - {series: 'etcd_operator_cluster_backed_up{namespace="a", cluster="db"}', values: 1x60}
      - {series: 'etcd_operator_cluster_quota_used_ratio{namespace="a", cluster="db"}', values: 0.2x60}
      - {series: 'etcd_operator_cluster_certificate_expiry_timestamp_seconds{namespace="a", cluster="db"}', values: 9999999x60}
      - {series: 'up{job="etcd-members", namespace="a", cluster="db", pod="db-0"}', values: 1x60}
      - {series: 'etcd_server_has_leader{job="etcd-members", namespace="a", cluster="db", pod="db-0"}', values: 1x60}
      - {series: 'etcd_server_leader_changes_seen_total{job="etcd-members", namespace="a", cluster="db", pod="db-0"}', values: 1x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1h, exp_samples: []}

  - name: one member of three is gone, then another one
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_operator_cluster_quorum_margin{namespace="a", cluster="db"}', values: 0x10 -1x30}
      - {series: 'etcd_operator_cluster_members_wanted{namespace="a", cluster="db"}', values: 3x60}
      # This cluster's desired size is one member.
      - {series: 'etcd_operator_cluster_quorum_margin{namespace="a", cluster="small"}', values: 0x60}
      - {series: 'etcd_operator_cluster_members_wanted{namespace="a", cluster="small"}', values: 1x60}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples: [{labels: '{alertname="EtcdNoFaultTolerance", cluster="db"}', value: 1}]
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="EtcdQuorumLost", cluster="db"}', value: 1}]
    alert_rule_test:
      - alertname: EtcdQuorumLost
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: a, cluster: db}
            exp_annotations:
              runbook_url: docs/runbooks/quorum-loss.md#quorum-is-lost
              summary: etcd cluster a/db has lost its quorum
              description: Run kubectl -n a describe etcdcluster db to see what is lost and how to recover.

  - name: the operator is gone, or cannot do its work
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x10 _x50}
      - {series: 'etcd_operator_crd_up_to_date{crd="etcdusers.etcd.etcd.io"}', values: 0x60}
      - {series: 'etcd_operator_cluster_seconds_since_successful_pass{namespace="a", cluster="db"}', values: 0+60x60}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="EtcdDefinitionOutdated"}', value: 1}
          - {labels: '{alertname="EtcdOperatorNoLeader"}', value: 1}
          - {labels: '{alertname="EtcdReconcileStalled"}', value: 1}

  - name: a lasting queue backlog or unsynced cache alerts, but a brief one does not
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_operator_queue_oldest_wait_seconds{pod="stuck"}', values: 61x60}
      - {series: 'etcd_operator_unsynced_caches{pod="stuck"}', values: 1x60}
      - {series: 'etcd_operator_queue_oldest_wait_seconds{pod="starting"}', values: 90x3 60x57}
      - {series: 'etcd_operator_unsynced_caches{pod="starting"}', values: 5x8 0x52}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples: [{labels: '{alertname="EtcdOperatorQueueBacklog", pod="stuck"}', value: 1}]
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="EtcdOperatorCacheNotSynced", pod="stuck"}', value: 1}
          - {labels: '{alertname="EtcdOperatorQueueBacklog", pod="stuck"}', value: 1}

  - name: a cluster that stays unmanaged alerts, but a move between shards does not
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_operator_unmanaged_clusters{pod="stuck"}', values: 1x60}
      - {series: 'etcd_operator_unmanaged_clusters{pod="moving"}', values: 5x8 0x52}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples: [{labels: '{alertname="EtcdOperatorClustersUnmanaged", pod="stuck"}', value: 1}]

  - name: a backup is missing, a certificate expires, a database fills up, an upgrade hangs
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_operator_cluster_backed_up{namespace="a", cluster="db"}', values: 0x60}
      - {series: 'etcd_operator_cluster_writes_stored{namespace="a", cluster="db"}', values: 0x60}
      - {series: 'etcd_operator_cluster_certificate_expiry_timestamp_seconds{namespace="a", cluster="db"}', values: 864000x60}
      - {series: 'etcd_operator_cluster_members_spread{namespace="a", cluster="db"}', values: 0x60}
      - {series: 'etcd_operator_cluster_certificates_valid{namespace="a", cluster="db"}', values: 0x60}
      - {series: 'etcd_operator_cluster_quota_used_ratio{namespace="a", cluster="db"}', values: 0.95x60}
      - {series: 'etcd_operator_cluster_phase{namespace="a", cluster="db", phase="Upgrading"}', values: 1x60}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="EtcdCertificateEnds"}', value: 1}
          - {labels: '{alertname="EtcdCertificateRefused"}', value: 1}
          - {labels: '{alertname="EtcdClusterNotRunning"}', value: 1}
          - {labels: '{alertname="EtcdDatabaseAlmostFull"}', value: 1}
          - {labels: '{alertname="EtcdMembersNotSpread"}', value: 1}
          - {labels: '{alertname="EtcdNotBackedUp"}', value: 1}
          - {labels: '{alertname="EtcdWritesNotStored"}', value: 1}

  - name: members that Prometheus cannot reach, and one without a leader
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'up{job="etcd-members", namespace="a", cluster="db", pod="db-0", instance="0"}', values: 1x60}
      - {series: 'up{job="etcd-members", namespace="a", cluster="db", pod="db-1", instance="1"}', values: 0x60}
      - {series: 'up{job="etcd-members", namespace="a", cluster="db", pod="db-2", instance="2"}', values: 0x60}
      - {series: 'etcd_server_has_leader{job="etcd-members", namespace="a", cluster="db", pod="db-0"}', values: 0x60}
      # Another cluster of that name, and an etcd that this operator does not run.
      - {series: 'up{job="etcd-members", namespace="b", cluster="db", pod="db-0", instance="3"}', values: 1x60}
      - {series: 'up{job="kube-etcd", instance="4"}', values: 0x60}
    promql_expr_test:
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdInsufficientMembers", namespace="a"}', value: 1}
          - {labels: '{alertname="etcdMembersDown", namespace="a"}', value: 1}
          - {labels: '{alertname="etcdNoLeader", namespace="a"}', value: 1}

  - name: a slow disk, and a leader that changes
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-members", namespace="a", cluster="db", pod="db-0", le="0.512"}', values: 0x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-members", namespace="a", cluster="db", pod="db-0", le="1.024"}', values: 0+60x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-members", namespace="a", cluster="db", pod="db-0", le="+Inf"}', values: 0+60x60}
      - {series: 'etcd_server_leader_changes_seen_total{job="etcd-members", namespace="a", cluster="db", pod="db-0"}', values: 0+1x60}
    promql_expr_test:
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdHighFsyncDurations", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfLeaderChanges", severity="warning"}', value: 1}

  - name: failed logins from the operator's authentication probe are ignored, but failed writes alert
    interval: 1m
    input_series:
      - {series: 'etcd_operator_leading', values: 1x60}
      - {series: 'grpc_server_handled_total{job="etcd-members", namespace="a", cluster="db", pod="db-0", grpc_method="Authenticate", grpc_code="FailedPrecondition"}', values: 0+1x60}
      - {series: 'grpc_server_handled_total{job="etcd-members", namespace="b", cluster="db", pod="db-0", grpc_method="Put", grpc_code="ResourceExhausted"}', values: 0+1x60}
    promql_expr_test:
      - expr: 'count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", namespace="b", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", namespace="b", severity="critical"}', value: 1}
