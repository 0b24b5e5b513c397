# wants: ingress.hosts is required
ingress: {enabled: true}
