{{- $services := list "ingest" "search" "audit" "workflow" "media" -}}
# The Secrets with the services' passwords come from logins.sh.
# For CloudNativePG 1.24 or newer, which creates the Secrets apiary-db-app and apiary-db-ca.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: apiary-db
  # Deleting the cluster deletes its volumes.
  annotations: {helm.sh/resource-policy: keep}
spec:
  instances: 3
  # The major version that Apiary is tested with. The operator's default is the newest one.
  imageName: ghcr.io/cloudnative-pg/postgresql:17-minimal-trixie
  storage: {size: {{ .Values.storage }}}
  resources: {{ toJson .Values.resources }}
  postgresql:
    # Each replica of ingest, search, audit, workflow and media opens up to 10 connections.
    parameters: {max_connections: "300", wal_compression: lz4}
    # Without a synchronous standby, a failover can lose acknowledged events.
    synchronous: {method: any, number: 1}
  bootstrap:
    initdb:
      database: apiary
      owner: apiary
      # The owner has no CREATEROLE privilege.
      postInitApplicationSQL:
        {{- range $services }}
        - CREATE ROLE apiary_{{ . }} ROLE apiary
        {{- end }}
  managed:
    roles:
      {{- range $services }}
      - {name: apiary_{{ . }}, login: true, passwordSecret: {name: apiary-db-{{ . }}}}
      {{- end }}
---
# CloudNativePG creates no policy. Allow port 9187 if you scrape its metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-db
spec:
  podSelector: {matchLabels: {cnpg.io/cluster: apiary-db}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 5432}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/part-of: apiary}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [{{ join ", " $services }}, migrate, backup]}
    # Replication, and the status port that the operator reads.
    - ports: [{port: 5432}, {port: 8000}]
      from:
        - podSelector: {matchLabels: {cnpg.io/cluster: apiary-db}}
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ .Values.postgresOperatorNamespace }}}}
