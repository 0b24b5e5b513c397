# Applied by e2e.sh on top of the evaluation values.
fanout:
  resources: {requests: {cpu: 100m}}
  autoscaling:
    enabled: true
    minReplicas: 1
    maxReplicas: 3
    targetCPU: 100
    behavior:
      scaleDown: {stabilizationWindowSeconds: 10, policies: [{type: Pods, value: 1, periodSeconds: 5}]}
backup:
  enabled: true
  existingClaim: backups
  recipients: [age10sxuheyfmfvhftnf6p908haupmsm0g77us0quvrem2yj03894acshwalzg]
  resources: {requests: {cpu: 25m}}
