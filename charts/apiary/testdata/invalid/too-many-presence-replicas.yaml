# wants: nats.presenceReplicas must be at most 3
nats: {presenceReplicas: 5}
