# Values for the release cell-a, on top of apiary-values.yaml. Copy them for each cell.
#
# Cells share the relay's keys, so that a community keeps its identity when it moves. They share no storage.
postgres:
  existingSecret: cell-a-db-logins
  caSecret: cell-a-db-ca
  migration: {existingSecret: cell-a-db-app}
nats: {existingSecret: cell-a-nats}
auth: {existingSecret: cell-a-auth}
media: {s3: {bucket: apiary-media-cell-a}}
backup: {s3: {prefix: cell-a}}
httpRoute: {enabled: false}
# An upgrade would create a listed community again after it has moved away.
communities: []
networkPolicy:
  postgresTo: [{podSelector: {matchLabels: {cnpg.io/cluster: cell-a-db}}}]
