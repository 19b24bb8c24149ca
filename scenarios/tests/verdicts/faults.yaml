# Each case has another verdict without its fault. A semicolon separates lines. A fault that is over at once has no restart.

# Members
- fault: kill member 0
  lines: expect 1 member within 300ms
- fault: delete the pod of member 0
  lines: expect 1 member within 300ms
- fault: OOM-kill member 0
  lines: expect 1 member within 300ms
- fault: evict the pod of member 0
  size: 3
  lines: expect 3 members within 300ms
- fault: delete the pod and the PVC of member 0
  lines: wait 1s; expect 1 member within 20s
- fault: wipe the data of member 0
  lines: wait 1s; expect 1 member within 20s
- fault: corrupt the data of member 0
  lines: wait 1s; expect 1 member within 20s
- fault: delete the PVC of member 0
  lines: expect 1 member within 1s
- fault: force-delete the PVC of member 0
  lines: delete the pod of member 0; wait 1s; expect 1 member within 20s
- fault: flip a bit in the database of member 1
  size: 2
  verdict: safety
  lines: expect all members have the same data
- fault: roll back the volume of member 1
  size: 3
  given: wait 70s
  lines: expect 3 members within 300ms
# The operator would ask a follower that is not marked.
- fault: make the leader mark 2 followers as inactive
  size: 3
  lines: scale to 4; expect 4 members within 30s
# A restart ends a pause, which makes the run undecided.
- fault: pause member 0 for 10m
  lines: wait 6s; expect no write stalled longer than 3s
- fault: partition member 0 for 10m
  overlapping: drop traffic to member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect no write stalled longer than 3s
- fault: drop traffic to member 0 for 10m
  overlapping: partition member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect no write stalled longer than 3s
- fault: drop traffic from member 0 for 10m
  overlapping: partition member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect no write stalled longer than 3s
- fault: partition member 0 from member 1 for 10m
  size: 2
  overlapping: partition member 1 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect no write stalled longer than 3s
- fault: slow down the network of member 0 for 10m
  overlapping: slow down the network of member 0 by 5ms for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect p50 write latency below 100ms
- fault: slow down the network of member 0 by 100ms for 10m
  overlapping: slow down the network of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect p50 write latency below 100ms
- fault: drop 50% of the packets of member 0 for 10m
  overlapping: drop 1% of the packets of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect p50 write latency below 100ms
- fault: slow down the disk of member 0 by 200ms for 10m
  overlapping: slow down the disk of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect p50 write latency below 100ms
- fault: slow down the disk of member 0 for 10m
  overlapping: slow down the disk of member 0 by 5ms for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect p50 write latency below 100ms
- fault: fill the disk of member 0 for 10m
  overlapping: slow down the disk of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 6s; expect no write stalled longer than 3s

# Nodes
- fault: power off the node of member 0 for 10m
  overlapping: stop the kubelet of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: power off the zone of member 0 for 10m
  overlapping: power off the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: power off all nodes for 10m
  overlapping: power off the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: stop the kubelet of member 0 for 10m
  overlapping: power off the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: keep the mounted files of member 0 stale for 1h
  size: 3
  overlapping: keep the mounted files of member 0 stale for 1s
  header: clients connect over TLS
  restart: delete the pod of member 0; wait 15s
  lines: delete the CA Secret; wait 2m; expect the status mentions "Upgrading" within 12m
- fault: drain the node of member 0 for 10m
  header: volumes are node-local
  overlapping: cordon the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: drain and power off the node of member 0 for 10m
  header: volumes are node-local
  overlapping: cordon the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: cordon the node of member 0 for 10m
  header: volumes are node-local
  overlapping: drain the node of member 0 for 1s
  restart: delete the pod of member 0; wait 15s
  lines: wait 1s; expect 1 member within 20s
- fault: replace the node of member 0 after 10m
  header: volumes are node-local
  overlapping: ''
  lines: wait 1s; expect 1 member within 20s
- fault: remove the node of member 0 permanently
  header: volumes are node-local
  lines: wait 1s; expect 1 member within 20s

# The operator
- fault: kill the operator
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: stop the operator for 10m
  restart: wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: pause the operator for 10m
  restart: wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: run two operators for 10m
  restart: kill the operator; wait 20s
  lines: stop the operator for 1h; scale to 2; expect 2 members within 1m
  verdict: pass
  control: liveness
- fault: run a second operator of another version for 10m
  restart: kill the operator; wait 20s
  lines: expect 1 member for 1m
- fault: kill the operator before its next write
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: kill the operator after its next write
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms; patch the spec with {size: 1}; expect ready is true within 600ms'

# The API server
- fault: stop the API server for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: freeze the API server for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: slow down the API server for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: slow down the API server by 1s for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: let the API server reject writes for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: let a webhook reject writes for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: let the API server reject some writes for 10m
  restart: kill the operator; wait 20s
  lines: &edits >-
    patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms;
    patch the spec with {size: 1}; expect ready is true within 600ms;
    patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms;
    patch the spec with {size: 1}; expect ready is true within 600ms;
    patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms;
    patch the spec with {size: 1}; expect ready is true within 600ms;
    patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms;
    patch the spec with {size: 1}; expect ready is true within 600ms
- fault: let the API server return conflicts for 10m
  restart: kill the operator; wait 20s
  lines: create a second cluster of size 3; expect the second cluster at size 3 within 4s
- fault: let the API server throttle for 10m
  restart: kill the operator; wait 20s
  lines: *edits
- fault: drop API server responses for 10m
  restart: kill the operator; wait 20s
  lines: create a second cluster of size 3; expect the second cluster at size 3 within 4s
- fault: stall the watches for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: restart the operator on a stale API server for 2m
  overlapping: restart the operator on a stale API server for 1s
  restart: kill the operator; wait 20s
  lines: 'wait 70s; patch the spec with {size: 12}; expect the status mentions "InvalidSpec" within 600ms'
- fault: apply an older CRD for 10m
  restart: kill the operator; wait 20s
  lines: 'patch the spec with {commonMetadata: {labels: {"a b": c}}}; expect the status mentions "InvalidSpec" within 5s'

# DNS, the registry, the backup store and the load
- fault: keep moving the leader for 10m
  size: 3
  restart: delete the pod of member 0; wait 15s
  lines: expect 3 members for 15s
- fault: let DNS fail for 10m
  restart: delete the pod of member 0; wait 15s
  lines: scale to 2; expect 2 members within 30s
- fault: stop the image registry for 10m
  restart: delete the pod of member 0; wait 15s
  lines: upgrade to 3.6.18; expect 1 member within 30s
- fault: stop the backup store for 10m
  restart: delete the pod of member 0; wait 15s
  lines: back up the cluster; expect a complete backup within 30s
- fault: slow down the backup store for 10m
  restart: delete the pod of member 0; wait 15s
  lines: back up the cluster; expect a complete backup within 30s
- fault: let GitOps prune untracked objects for 10m
  restart: delete the pod of member 0; wait 15s
  lines: 'apply {apiVersion: v1, kind: Secret, metadata: {name: pull, labels: {app.kubernetes.io/instance: demo}}, stringData: {a: b}}; wait 5s; patch the spec with {podTemplate: {spec: {volumes: [{name: a, secret: {secretName: pull}}], containers: [{name: etcd, volumeMounts: [{name: a, mountPath: /a}]}]}}}; wait 5s; expect 1 member within 30s'
- fault: multiply the traffic by 10 for 10m
  restart: delete the pod of member 0; wait 15s
  lines: kill member 0; wait 5s; expect at most 15 failed requests
- fault: lose an object in the backup store
  given: back up the cluster; expect a complete backup within 1m
  lines: restore the cluster in place; expect the cluster is restored within 2m
- fault: delay an object in the backup store for 10m
  given: back up the cluster; expect a complete backup within 1m
  overlapping: ''
  restart: delete the pod of member 0; wait 15s
  lines: restore the cluster in place; expect the cluster is restored within 2m
