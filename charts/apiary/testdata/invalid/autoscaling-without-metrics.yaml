# wants: ingest.autoscaling requires targetCPU
ingest: {autoscaling: {enabled: true, targetCPU: null}}
