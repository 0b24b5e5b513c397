# wants: search.autoscaling: minReplicas 20 exceeds maxReplicas 10
search: {autoscaling: {enabled: true, minReplicas: 20}}
