# wants: additional properties 'fan-out' not allowed
fan-out: {replicas: 3}
