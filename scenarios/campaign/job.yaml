# A campaign of 20 000 seeds, spread over a cluster: each pod of this Job runs its share of them. The image is that of the
# Dockerfile beside this file.
#
#   kubectl apply -f scenarios/campaign/job.yaml
#   kubectl wait job/campaign --for=condition=complete --timeout=2h
#   kubectl logs -l batch.kubernetes.io/job-name=campaign --tail=-1 --prefix
#
# A share that fails is not tried again: it would fail the same way. Its log ends with the smallest
# scenario that fails, and the line that runs it anywhere.
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign
spec:
  completionMode: Indexed
  completions: 20
  parallelism: 20
  backoffLimitPerIndex: 0
  maxFailedIndexes: 20
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: scenarios
          image: scenarios:dev
          imagePullPolicy: IfNotPresent
          env:
            - { name: SEED, value: "1" }
            - { name: SEEDS, value: "20000" }
            # The same as `completions`.
            - { name: SHARES, value: "20" }
          command: [/bin/sh, -c]
          args:
            - |
              scenarios fuzz --seed "$SEED" --seeds "$SEEDS" \
                --shard "$((JOB_COMPLETION_INDEX + 1))/$SHARES" --keep-going --out /tmp/found
              code=$?
              cat /tmp/found/*.scenario 2>/dev/null
              exit $code
          resources:
            requests: { cpu: "1", memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: found, mountPath: /tmp }
      volumes:
        - name: found
          emptyDir: {}
