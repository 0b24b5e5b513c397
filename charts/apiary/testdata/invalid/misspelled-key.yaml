# wants: additional properties 'replica' not allowed
fanout: {replica: 3}
