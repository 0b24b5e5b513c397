# wants: networkPolicy.metricsFrom must select your Prometheus
serviceMonitor: {enabled: true}
