# wants: postgres.existingSecret is required
evaluation: {enabled: false}
nats: {existingSecret: some}
