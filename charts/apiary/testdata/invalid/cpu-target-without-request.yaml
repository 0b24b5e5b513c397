# wants: search.autoscaling.targetCPU requires resources.requests.cpu
search: {autoscaling: {enabled: true}, resources: {requests: {cpu: null}}}
