# For each expectation, a scenario whose last line fails. A semicolon separates lines.
- sentence: SIZE members within DURATION
  lines: stop the operator for 1h; scale to 2; expect 2 members within 5s
- sentence: SIZE members
  lines: partition member 0 for 1h; expect 1 member
- sentence: SIZE members for DURATION
  lines: 'in 1s: kill member 0; expect 1 member for 5s'
- sentence: the second cluster at size SIZE within DURATION
  lines: stop the operator for 1h; create a second cluster of size 1; expect the second cluster at size 1 within 5s
- sentence: nothing is left within DURATION
  cluster: version 3.6.17, volumes deleted with it
  lines: power off the node of member 0 for 1h; delete the cluster; expect nothing is left within 5s
- sentence: only volumes are left within DURATION
  lines: power off the node of member 0 for 1h; delete the cluster; expect only volumes are left within 5s
- sentence: CONDITION is TRUTH within DURATION
  lines: wait 5s; expect available is false within 2s
- sentence: CONDITION is TRUTH for DURATION
  lines: pause member 0 for 1h; expect available is true for 1m
- sentence: CONDITION within DURATION
  lines: expect degraded within 2s
- sentence: a complete backup within DURATION
  lines: stop the operator for 1h; back up the cluster; expect a complete backup within 5s
- sentence: the EtcdBackup mentions "TITLE" within DURATION
  lines: back up the cluster; expect the EtcdBackup mentions "Failed" within 5s
- sentence: the cluster is restored within DURATION
  given: back up the cluster; expect a complete backup within 1m
  lines: stop the operator for 1h; restore the cluster in place; expect the cluster is restored within 5s
- sentence: the restore target is archived within DURATION
  given: enable continuous backup every 1s; wait 20s
  lines: stop the backup store for 1h; record a restore target; expect the restore target is archived within 1m
- sentence: a drill passes within DURATION
  lines: stop the operator for 1h; schedule backups and drills every 1m; expect a drill passes within 2m
- sentence: the EtcdUser can access only its keys within DURATION
  header: clients connect over TLS
  lines: stop the operator for 1h; create an EtcdUser; expect the EtcdUser can access only its keys within 5s
- sentence: the EtcdUser has no access within DURATION
  header: clients connect over TLS
  given: create an EtcdUser; expect the EtcdUser can access only its keys within 1m
  lines: stop the operator for 1h; delete the EtcdUser; expect the EtcdUser has no access within 5s
- sentence: the status mentions "TITLE" within DURATION
  lines: expect the status mentions "QuorumLost" within 2s
- sentence: no write stalled longer than DURATION
  lines: pause member 0 for 1h; wait 4s; expect no write stalled longer than 2s
- sentence: at most COUNT failed requests
  lines: pause member 0 for 1h; wait 6s; expect at most 0 failed requests
- sentence: the cluster recovers within DURATION
  header: unscripted
  lines: pause member 0 for 1h; expect the cluster recovers within 10s
- sentence: the cluster converges within DURATION
  header: unscripted
  lines: stop the operator for 1h; scale to 2; expect the cluster converges within 10s
- sentence: a new backup succeeds within DURATION
  header: unscripted
  given: enable continuous backup every 1s
  lines: stop the operator for 1h; expect a new backup succeeds within 10s
- sentence: 'the patch {YAML} has an effect within DURATION'
  header: unscripted
  lines: 'stop the operator for 1h; expect the patch {size: 2} has an effect within 10s'
- sentence: the same objects as a new cluster within DURATION
  header: unscripted
  lines: pause the cluster; limit memory to 512 MiB; expect the same objects as a new cluster within 30s
- sentence: every acknowledged write is readable
  options: --planted new-for-ever
  lines: wait 3s; wipe the data of member 0; wait 30s; expect every acknowledged write is readable
- sentence: all members have the same data
  size: 2
  lines: flip a bit in the database of member 1; expect all members have the same data
- sentence: the backed-up data is readable
  given: back up the cluster; expect a complete backup within 1m
  lines: stop the operator for 1h; restore the cluster in place; expect the backed-up data is readable
- sentence: the restore target is readable
  given: enable continuous backup every 1s; wait 20s; record a restore target; expect the restore target is archived within 2m
  lines: stop the operator for 1h; restore the cluster to the restore target; expect the restore target is readable
- sentence: the user's own objects are untouched
  given: a ConfigMap named mine exists
  lines: "apply {apiVersion: v1, kind: ConfigMap, metadata: {name: mine}, data: {a: b}}; expect the user's own objects are untouched"
- sentence: no invariant was violated
  header: 'invariant "one member": size(members) == 1'
  lines: scale to 2; wait 20s; expect no invariant was violated
- sentence: PERCENTILE write latency below DURATION
  lines: slow down the network of member 0 for 1m; wait 5s; expect p50 write latency below 100ms
- sentence: PERCENTILE read latency below DURATION
  lines: slow down the network of member 0 for 1m; wait 5s; expect p50 read latency below 100ms
