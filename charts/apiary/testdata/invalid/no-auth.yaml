# wants: auth.existingSecret is required
evaluation: {enabled: false}
postgres: {existingSecret: postgres}
nats: {existingSecret: nats}
