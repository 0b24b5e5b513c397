suite: internal TLS and Postgres verification
values: [../testdata/base.yaml]
release: {name: apiary, namespace: apiary}
capabilities: {majorVersion: "1", minorVersion: "37"}
set:
  internalTLS: {issuer: internal, nats: true}
  postgres.caSecret: db-ca
  backup: {enabled: true, recipients: [age1test], existingClaim: backups}
  communities: [{host: a.example, access: open}]
tests:
  - it: requests a certificate for each internal server
    templates: [templates/certificates.yaml]
    asserts:
      - hasDocuments: {count: 6}
      - {equal: {path: spec.dnsNames, value: [audit.apiary.internal]}, documentIndex: 0}
      - {equal: {path: spec.secretName, value: apiary-audit-tls}, documentIndex: 0}
      - equal: {path: spec.issuerRef, value: {name: internal, kind: Issuer}}
  - it: gives a server its own certificate and both authorities
    templates: [templates/workloads.yaml]
    documentSelector: {path: "spec.template.spec.containers[0].name", value: search}
    asserts:
      - equal: {path: 'spec.template.spec.volumes[?(@.name=="tls")].secret.secretName', value: apiary-search-tls}
      - contains: {path: &env "spec.template.spec.containers[0].env", content: {name: APIARY_AUTH_TLS_KEY, value: /etc/apiary/tls/tls.key}}
      - contains: {path: *env, content: {name: APIARY_NATS_CA, value: /etc/apiary/tls/ca.crt}}
      - contains: {path: *env, content: &verify {name: PGSSLMODE, value: verify-full}}
  - it: gives the gateway no private key
    templates: [templates/workloads.yaml]
    documentSelector: {path: "spec.template.spec.containers[0].name", value: gateway}
    asserts:
      - equal:
          path: spec.template.spec.volumes
          value: [&ca {name: tls, secret: {secretName: apiary-ingest-tls, items: [{key: ca.crt, path: ca.crt}]}}]
  - it: gives the community Job the authority
    templates: [templates/communities.yaml]
    documentSelector: {path: kind, value: Job}
    asserts:
      - equal: {path: "spec.template.spec.volumes[0]", value: *ca}
      - contains: {path: *env, content: {name: APIARY_AUTH_TLS_CA, value: /etc/apiary/tls/ca.crt}}
  - it: gives helm test the authority
    templates: [templates/tests/selftest.yaml]
    asserts:
      - equal: {path: spec.volumes, value: [*ca]}
  - it: mounts no Secret of the release in the migration hook, and not the authority's key
    templates: [templates/migrate.yaml]
    documentSelector: {path: kind, value: Job}
    asserts:
      - equal:
          path: spec.template.spec.volumes
          value: [{name: postgres, secret: {secretName: db-ca, items: [{key: ca.crt, path: ca.crt}]}}]
      - contains: {path: *env, content: *verify}
  - it: verifies Postgres in backups
    templates: [templates/backup.yaml]
    documentSelector: {path: kind, value: CronJob}
    asserts:
      - contains: {path: "spec.jobTemplate.spec.template.spec.containers[0].env", content: *verify}
