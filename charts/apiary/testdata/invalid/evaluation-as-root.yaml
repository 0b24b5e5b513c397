# wants: /evaluation/postgres/runAsUser
evaluation: {postgres: {runAsUser: 0}}
