# wants: /nats/existingSecret
nats: {existingSecret: "nats://user:password@host:4222"}
