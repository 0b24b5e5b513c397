# Runs a seeded scenario in shards. See services/docs/how-to/load-test.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: loadgen
spec:
  completionMode: Indexed
  # Both values must equal the shard count in --shard.
  completions: 4
  parallelism: 4
  # A failed shard is not restarted, and the others keep running so that they can report.
  backoffLimitPerIndex: 0
  activeDeadlineSeconds: 7200
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: loadgen
          # Name your own registry. The account "apiary" on Docker Hub is unrelated.
          image: registry.example/apiary/loadgen:dev
          args: [run, /etc/loadgen/scenario.toml, --allow-remote, "--shard=$(JOB_COMPLETION_INDEX)/4", --report=-]
          # There is no CPU limit, because throttling would appear as relay latency.
          resources:
            requests: {cpu: "1", memory: 1Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: scenario, mountPath: /etc/loadgen, readOnly: true}
      volumes:
        - name: scenario
          configMap: {name: loadgen}
