# wants: /ingress/hosts/0
ingress: {enabled: true, hosts: ["team.example:443"]}
