# The simulated user takes each kind of step, and declines one that is not needed. A semicolon separates lines.
- header: unscripted
  given: follow all advice after 1s; wait 3s
  lines: wipe the data of all members; expect the cluster recovers within 5m; expect the cluster converges within 1m
  verdict: pass
  says: create the cluster again, empty
- cluster: version 3.5.26
  header: unscripted
  given: follow all advice after 1s
  lines: 'patch the spec with {version: "3.7.1"}; wait 2s; expect the cluster converges within 3m'
  verdict: pass
  says: 'advice in the status: patch the spec'
- header: unscripted
  given: follow all advice after 1s
  lines: 'patch the spec with {size: 12}; wait 2s; expect the cluster converges within 3m'
  verdict: pass
  says: 'advice in the status: correct the spec'
- header: 'unscripted; there are 2 worker nodes; the spec has {resources: {requests: {memory: 9Gi}}}'
  given: follow all advice after 1s
  lines: scale to 3; expect the cluster converges within 5m
  verdict: pass
  says: add the node
- header: 'unscripted; the quota follows the volumes'
  given: follow all advice after 1s
  lines: fill the database with 256 MiB; wait 10s; expect the cluster recovers within 3m
  verdict: pass
  says: quotaBackendBytes
- header: unscripted
  given: follow all advice after 1s
  lines: pause the cluster; scale to 2; wait 2s; expect the cluster converges within 3m
  verdict: pass
  says: remove the annotation etcd.etcd.io/paused
- size: 2
  header: 'unscripted; the spec has {options: {flags: {corrupt-check-time: 30s}}}'
  given: follow all advice after 1s; wait 3s
  lines: flip a bit in the database of a follower; wait 1m; expect the cluster recovers within 5m
  verdict: pass
  says: create the cluster again from
# Nodes have room, so another node would not help.
- size: 3
  header: unscripted
  given: follow all advice after 1s
  lines: 'patch the spec with {podTemplate: {nodeSelector: {disk: none}}}; wait 5s; expect the cluster converges within 2m'
  verdict: liveness
  says: The user declined
# The user gives up an expansion only if the StorageClass forbids it.
- header: unscripted
  given: 'apply {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: standard}, allowVolumeExpansion: false}; follow all advice after 1s'
  lines: grow volumes to 9 GiB; wait 5s; expect the cluster converges within 3m
  verdict: pass
  says: 'advice in the status: patch the spec'
- header: unscripted
  given: 'apply {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: standard}, allowVolumeExpansion: false}; grow volumes to 9 GiB; wait 5s; stop the operator for 1h; wait 1s'
  lines: 'apply {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: standard}, allowVolumeExpansion: true}; follow all advice after 1s; expect the cluster converges within 3m'
  verdict: liveness
  says: the volumes can be expanded
# The user withdraws a restore only for an obstacle that the manual names.
- header: 'unscripted; the spec has {backup: {store: {volume: {claimName: backups}}}}'
  given: 'apply {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 5Gi}}}}; apply {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdBackup, metadata: {name: manual}, spec: {clusterRef: {name: demo}}}; wait 20s; follow all advice after 1s'
  lines: 'stop the backup store for 1h; set the annotation etcd.etcd.io/restore to "${clusterID}/${backup}"; wait 5s; expect the cluster converges within 8m'
  verdict: liveness
  says: The user declined to withdraw the restore
