# A pod that mounts the results of job.yaml, because `kubectl cp` needs a running container. See that file for the commands.
apiVersion: v1
kind: Pod
metadata:
  name: campaign-results
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: results
      image: scenarios:dev
      imagePullPolicy: IfNotPresent
      workingDir: /results
      command: [sleep, "3600"]
      resources:
        requests: { cpu: 10m, memory: 16Mi }
        limits: { memory: 128Mi }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: results, mountPath: /results, readOnly: true }
  volumes:
    - name: results
      persistentVolumeClaim: { claimName: campaign }
