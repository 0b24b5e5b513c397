# wants: /nats/presenceReplicas
nats: {presenceReplicas: 2}
