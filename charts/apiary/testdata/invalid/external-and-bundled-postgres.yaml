# wants: postgres.existingSecret conflicts with evaluation.enabled
evaluation: {enabled: true}
postgres: {existingSecret: some}
