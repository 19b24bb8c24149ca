# Fault injection commands for `scenarios run --world kube --commands FILE` on Kind. They run on the host and inject
# faults that the Kubernetes API cannot. Each value is an sh command line; the keys and variables are documented
# in docs/harness/real-clusters.md. Kind nodes are containers, so the host needs only docker.

# Faults overlap, so it is no error if the container has exited or a node is off.
kill: >-
  docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGKILL "$CONTAINER_ID" ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ] ||
  { tasks=$(docker exec "$NODE" ctr --namespace k8s.io tasks list) && ! echo "$tasks" | grep -q "^$CONTAINER_ID .*RUNNING"; }
pause: >-
  docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGSTOP "$CONTAINER_ID" ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ] ||
  { tasks=$(docker exec "$NODE" ctr --namespace k8s.io tasks list) && ! echo "$tasks" | grep -q "^$CONTAINER_ID .*RUNNING"; }
resume: >-
  docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGCONT "$CONTAINER_ID" ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ] ||
  { tasks=$(docker exec "$NODE" ctr --namespace k8s.io tasks list) && ! echo "$tasks" | grep -q "^$CONTAINER_ID .*RUNNING"; }

cut: >-
  docker exec "$NODE" iptables -w -I FORWARD -s "$FROM_IP" -d "$TO_IP" -m comment --comment "cut-$NAMESPACE" -j DROP ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ]
uncut: >-
  for NODE in $NODES; do
  while docker exec "$NODE" iptables -w -D FORWARD -s "$FROM_IP" -d "$TO_IP" -m comment --comment "cut-$NAMESPACE" -j DROP;
  do :; done;
  docker exec "$NODE" iptables -w -S FORWARD >/dev/null ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ] || exit;
  done
heal: >-
  for NODE in $NODES; do
  docker exec -e NAMESPACE "$NODE" sh -c
  'iptables -w -S FORWARD | sed -n "/\bcut-$NAMESPACE[^-a-z0-9]/s/^-A/-D/p" | xargs -r -L1 iptables -w' ||
  [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ] || exit;
  done

# A second container reaches the node's disk even while the node is off. Byte 40 of a log is in its metadata record.
wipe: >-
  docker run --rm --network none --volumes-from "$NODE" --entrypoint find "$(docker inspect -f '{{.Image}}' "$NODE")"
  "${VOLUME_PATH:?}" -mindepth 1 -delete
corrupt: >-
  docker run --rm --network none --volumes-from "$NODE" --entrypoint find "$(docker inspect -f '{{.Image}}' "$NODE")"
  "${VOLUME_PATH:?}" -name '*.wal'
  -exec sh -c 'for log; do dd if=/dev/zero of="$log" bs=1 seek=40 count=4 conv=notrunc || exit; done' sh {} +

# Docker gives a container the lowest free address, so nodes that are off together could swap theirs. An idle container
# holds each address in the meantime.
node-off: >-
  docker stop --time 0 "$NODE" && { docker inspect "$NODE-off" ||
  docker run --detach --name "$NODE-off" --network kind --entrypoint sleep "$(docker inspect -f '{{.Image}}' "$NODE")" infinity; }
node-on: docker rm --force "$NODE-off"; docker start "$NODE"
kubelet-down: >-
  docker exec "$NODE" systemctl stop kubelet || [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ]
kubelet-up: >-
  docker exec "$NODE" systemctl start kubelet || [ "$(docker inspect -f '{{.State.Running}}' "$NODE")" = false ]

api-freeze: docker exec "$CONTROL_PLANE" pkill -STOP kube-apiserver
api-thaw: docker exec "$CONTROL_PLANE" pkill -CONT kube-apiserver
