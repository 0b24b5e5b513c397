# wants: /defaults/replicas
defaults: {replicas: "2"}
