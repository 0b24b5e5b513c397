# wants: additional properties 'resources' not allowed
defaults: {resources: {limits: {memory: 1Gi}}}
