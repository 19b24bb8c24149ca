# A soak test of 90 simulated days in one pod, which needs no permissions. Build the image from the Dockerfile in this directory.
#
#   kubectl apply -f scenarios/campaign/soak.yaml
#   kubectl logs -f -l job-name=soak --tail=-1
#
# After a drain, the next pod resumes with the remaining time. A failure ends the Job. The log then has the command that
# reproduces it, and the volume has the episode and its HTML report (`kubectl cp` them from any pod that mounts the PVC).
# Metrics stop when the Job ends, so alert on `kube_job_failed`. Delete the PVC as well before the next soak.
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
  # Any pod failure other than a disruption fails the soak, including running out of memory.
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
      - action: Ignore
        onExitCodes: { operator: In, values: [143] } # SIGTERM, with no failure found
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
