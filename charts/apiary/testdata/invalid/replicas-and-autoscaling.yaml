# wants: fanout: replicas and autoscaling.enabled are mutually exclusive
fanout: {replicas: 3, autoscaling: {enabled: true}}
