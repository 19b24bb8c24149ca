# Fault injection commands for `scenarios run --world kube --commands FILE` on Kind. They run on the host and inject
# faults that the Kubernetes API cannot. Each value is an sh command line; the keys and variables are documented
# in docs/harness/real-clusters.md. Kind nodes are containers, so the host needs only docker.

kill: docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGKILL "$CONTAINER_ID"
pause: docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGSTOP "$CONTAINER_ID"
resume: docker exec "$NODE" ctr --namespace k8s.io tasks kill --signal SIGCONT "$CONTAINER_ID"

cut: >-
  for node in $NODES; do
  docker exec "$node" iptables -I FORWARD -s "$FROM_IP" -d "$TO_IP" -m comment --comment cut -j DROP;
  done
heal: >-
  for node in $NODES; do
  docker exec "$node" sh -c 'iptables-save | grep -v -- "--comment cut" | iptables-restore';
  done

node-off: docker stop --time 0 "$NODE"
node-on: docker start "$NODE"
kubelet-down: docker exec "$NODE" systemctl stop kubelet
kubelet-up: docker exec "$NODE" systemctl start kubelet

api-freeze: docker exec "$CONTROL_PLANE" pkill -STOP kube-apiserver
api-thaw: docker exec "$CONTROL_PLANE" pkill -CONT kube-apiserver
