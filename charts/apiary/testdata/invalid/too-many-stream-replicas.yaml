# wants: nats.streamReplicas must be at most 3
nats: {streamReplicas: 5}
