# wants: /search/replicas
search: {replicas: 0}
