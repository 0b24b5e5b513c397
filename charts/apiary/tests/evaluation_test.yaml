suite: bundled Postgres and NATS
values: [../testdata/base.yaml]
release: {name: apiary, namespace: apiary}
capabilities: {majorVersion: "1", minorVersion: "37"}
templates: [templates/evaluation.yaml]
tests:
  - it: escapes special characters in passwords
    set: {evaluation: {postgres: {password: "1 2+3@4"}, nats: {password: '12m "5"'}}}
    documentSelector: {path: kind, value: Secret}
    asserts:
      - equal: {path: stringData.postgres-password, value: "1 2+3@4"}
      - equal: {path: stringData.postgres-url, value: "postgres://apiary:1%202%2B3%404@apiary-postgres:5432/apiary?sslmode=disable"}
      - equal: {path: stringData.nats-password, value: '"12m \"5\""'} # NATS parses an unquoted 12m as a number
      - equal: {path: stringData.nats-url, value: "nats://apiary:12m%20%225%22@apiary-nats:4222"}
  - it: applies the node selector and user ID
    set: {evaluation: {nodeSelector: {pool: small}, postgres: {runAsUser: 1000650000}}}
    documentSelector: {path: "[?(@.kind == 'StatefulSet' && @.metadata.name == 'apiary-postgres')].kind", value: StatefulSet}
    asserts:
      - equal: {path: spec.template.spec.nodeSelector, value: {pool: small}}
      - equal: {path: spec.template.spec.securityContext.runAsUser, value: 1000650000}
