# A UID that could render with an exponent, passwords that need escaping, and ambiguous names.
fullnameOverride: "null"
evaluation:
  enabled: true
  storageClassName: "1"
  nodeSelector: {pool: small}
  tolerations: [{operator: Exists}]
  postgres: {runAsUser: 1000650000, password: "12 3+4/5:@?#%&"}
  nats: {password: "0x\"1\" $HOME"}
backup: {enabled: true, recipients: [age1example], existingClaim: backups}
