# A campaign in four shards, and a second Job that merges their results into one report. Build the image from the
# Dockerfile in this directory.
#
#   kubectl apply -f scenarios/campaign/job.yaml
#   kubectl wait job/campaign-merge --for=jsonpath='{.status.ready}'=1 --timeout=10m
#   kubectl logs -f job/campaign-merge
#
# The Job `campaign-merge` reports pass or fail. Its log has the report and the smallest scenario for each cause. The
# volume keeps each shard's results and, in `merged`, the JSON, Markdown, JUnit and HTML reports. To copy them, start a
# pod that mounts it:
#
#   kubectl apply -f scenarios/campaign/results.yaml
#   kubectl wait pod/campaign-results --for=condition=Ready --timeout=10m
#   kubectl cp campaign-results:merged merged
#   kubectl delete -f scenarios/campaign/results.yaml
#
# Run `kubectl delete -f` on this file before the next campaign; that deletes the results.
#
# To count the causes of saved scenarios that are marked `known to fail` as known, create this first. A ConfigMap
# holds at most 1 MiB.
#
#   printf -- '--from-file=%s\0' scenarios/regressions/*.scenario | xargs -0 kubectl create configmap campaign-known
#
# The claim is ReadWriteOnce, so all pods run on one node. To spread them over nodes, make it ReadWriteMany, name a
# StorageClass that supports that, and remove `affinity` from both Jobs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: campaign
data:
  SEED: "1"
  SEEDS: "20000"
  # A shard starts no new seeds after this duration.
  FOR: 1h
  # Must equal `completions` of the Job `campaign`.
  SHARDS: "4"
  # After this many seconds the merge reports the shards that have not ended as missing or incomplete.
  WAIT_SECONDS: "7200"
  # More options of `scenarios fuzz` and `scenarios merge`, such as --planted=BUG and --require-coverage.
  FUZZ_OPTIONS: ""
  MERGE_OPTIONS: ""
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: campaign
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 1Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # A shard that crashes would crash again, so only evicted shards are retried.
  backoffLimitPerIndex: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
  template:
    metadata:
      labels: { app.kubernetes.io/name: campaign }
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: campaign }
      containers:
        - name: scenarios
          image: scenarios:dev
          imagePullPolicy: IfNotPresent
          envFrom:
            - configMapRef: { name: campaign }
          workingDir: /results
          command: [/bin/sh, -c]
          # The merge Job decides pass or fail, so a shard that finds failures still completes.
          args:
            - |
              shard=$((JOB_COMPLETION_INDEX + 1))
              rm -rf "shards/$shard"
              scenarios fuzz --seed "$SEED" --seeds "$SEEDS" --for "$FOR" --shard "$shard/$SHARDS" \
                --keep-going --no-shrink --out "shards/$shard" $FUZZ_OPTIONS
              code=$?
              mkdir -p "shards/$shard" && echo "$code" >"shards/$shard/exit-code"
          resources:
            # Four shards and the merge fit on a node with 4 CPUs, alongside its system pods.
            requests: { cpu: 750m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: results, mountPath: /results }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: campaign }
        - name: tmp
          emptyDir: {}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign-merge
spec:
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
  template:
    metadata:
      labels: { app.kubernetes.io/name: campaign }
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: campaign }
      containers:
        - name: scenarios
          image: scenarios:dev
          imagePullPolicy: IfNotPresent
          envFrom:
            - configMapRef: { name: campaign }
          workingDir: /results
          command: [/bin/sh, -c]
          args:
            - |
              echo "waiting for $SHARDS shards, for $WAIT_SECONDS s at most"
              waited=0
              while [ "$(ls shards/*/exit-code 2>/dev/null | wc -l)" -lt "$SHARDS" ] && [ "$waited" -lt "$WAIT_SECONDS" ]; do
                sleep 5
                waited=$((waited + 5))
              done
              mkdir -p merged/found
              for file in /known/*.scenario; do
                if [ -f "$file" ]; then cat "$file" >"merged/found/${file##*/}"; fi
              done
              scenarios merge shards --out merged $MERGE_OPTIONS
              code=$?
              for file in merged/found/*.scenario; do
                if [ -f "$file" ] && ! cmp -s "$file" "/known/${file##*/}"; then tail -v -n +1 "$file"; fi
              done
              exit $code
          resources:
            # The merge sleeps while the shards run, and must not reserve a core that they need.
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: results, mountPath: /results }
            - { name: known, mountPath: /known, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: campaign }
        - name: known
          configMap: { name: campaign-known, optional: true }
        - name: tmp
          emptyDir: {}
