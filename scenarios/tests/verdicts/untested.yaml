# Scenarios that must not pass, and their nearest neighbours that must. A semicolon separates lines.
- lines: 'patch the spec with {resources: {requests: {cpu: "64"}}}; expect 1 member within 30s'
  verdict: liveness
- lines: 'patch the spec with {podTemplate: {nodeSelector: {disk: none}}}; expect 1 member within 30s'
  verdict: liveness
- lines: 'patch the spec with {sise: 3}; wait 5s'
  verdict: undecided
  says: rejected an edit
- lines: 'patch the spec with {sise: 3}; expect the status mentions "InvalidSpec" within 30s'
  verdict: pass
- header: 'traffic: 10000 puts and 0 reads per second over 2 keys'
  lines: wait 2s
  verdict: undecided
  says: of 10000 writes per second
- lines: 'when there is a learner: kill the leader; wait 2s'
  verdict: undecided
  says: never triggered
- lines: 'when there is a learner: kill the leader; wait 2s'
  options: --allow-untested
  verdict: pass
- lines: kill the operator before its next MemberAdd; wait 2s
  verdict: undecided
  says: before it took effect
- lines: pause member 0 for 10m; wait 1s; kill member 0; expect 1 member
  verdict: undecided
  says: ended early
- header: unscripted
  lines: wait 3s; wipe the data of all members; expect the cluster recovers within 3m
  verdict: liveness
- header: unscripted
  lines: 'wait 3s; expect a new backup succeeds within 1m'
  options: --allow-untested
  verdict: undecided
  says: skipped a final expectation
