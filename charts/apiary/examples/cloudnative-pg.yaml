# A Postgres cluster for CloudNativePG 1.24 or newer. The operator creates the Secret apiary-db-app.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: apiary-db
spec:
  instances: 3
  storage: {size: 100Gi}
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
        - CREATE ROLE apiary_ingest ROLE apiary
        - CREATE ROLE apiary_search ROLE apiary
        - CREATE ROLE apiary_audit ROLE apiary
        - CREATE ROLE apiary_workflow ROLE apiary
        - CREATE ROLE apiary_media ROLE apiary
