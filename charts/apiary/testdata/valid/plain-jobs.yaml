# Plain Jobs with network policies, a sync wave and every pod setting.
postgres: {existingSecret: postgres}
nats: {existingSecret: nats}
auth: {existingSecret: apiary-auth}
communities: [{host: a.example, access: open}, {host: b.example, access: open}]
migrations: {useHelmHooks: false, annotations: {argocd.argoproj.io/sync-wave: "-1"}, activeDeadlineSeconds: 1000000}
jobs:
  podLabels: {app.kubernetes.io/component: mine, apiary/operator: "false"}
  podAnnotations: {note: jobs}
  extraEnv: [{name: A, value: b}]
  extraVolumes: [{name: ca, configMap: {name: ca}}]
  extraVolumeMounts: [{name: ca, mountPath: /ca}]
  nodeSelector: {pool: jobs}
  tolerations: [{operator: Exists}]
  affinity: {podAffinity: {}}
  priorityClassName: low
