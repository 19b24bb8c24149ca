# A soak of 90 simulated days in one pod, which needs no rights. The image is that of the Dockerfile beside this file.
#
#   kubectl apply -f scenarios/campaign/soak.yaml
#   kubectl logs -f -l job-name=soak --tail=-1
#
# After a drain the next pod goes on with the time that is left. A failure ends the Job: the log has the line that
# lives it again, and the volume the episode with its page (`kubectl cp` it from any pod that mounts the claim). Its
# metrics end with it, so alert on `kube_job_failed`. Delete the claim too before the next soak.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: soak
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 1Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: soak
spec:
  # What is no disruption is a finding, also to run out of memory.
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
      - action: Ignore
        onExitCodes: { operator: In, values: [143] } # SIGTERM, and nothing found
  template:
    metadata:
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "9090" }
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: scenarios
          image: scenarios:dev
          imagePullPolicy: IfNotPresent
          args:
            - soak
            - --days=90
            - --per=25s
            - --backups=6h
            - --most-memory=1536
            - --out=/soak
            - --resume
            - --metrics=0.0.0.0:9090
          ports:
            - { name: metrics, containerPort: 9090 }
          resources:
            requests: { cpu: "1", memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: soak, mountPath: /soak }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: soak
          persistentVolumeClaim: { claimName: soak }
        - name: tmp
          emptyDir: {}
