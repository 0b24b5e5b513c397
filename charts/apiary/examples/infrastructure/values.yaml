# The hostnames of the communities. Each gets a listener and a certificate from Let's Encrypt.
hosts: [team.example]
# A GatewayClass of your controller.
gatewayClassName: envoy
# The volume size of each Postgres server.
storage: 100Gi
