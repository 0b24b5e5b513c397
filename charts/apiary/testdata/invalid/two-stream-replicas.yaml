# wants: /nats/streamReplicas
nats: {streamReplicas: 2}
