# wants: nats.existingSecret is required
evaluation: {enabled: false}
postgres: {existingSecret: some}
