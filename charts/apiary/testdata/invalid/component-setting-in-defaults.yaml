# wants: additional properties 'grpc.listen' not allowed
defaults: {config: {grpc.listen: "0.0.0.0:1"}}
