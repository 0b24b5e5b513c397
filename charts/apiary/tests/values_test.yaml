suite: quoting and merging of values
values: [../testdata/base.yaml]
capabilities: {majorVersion: "1", minorVersion: "37"}
release: {name: "123", namespace: "456"}
templates: [templates/workloads.yaml]
set: {fullnameOverride: relay}
tests:
  - it: preserves strings that look like numbers
    set: {evaluation.enabled: false, postgres.existingSecret: "1e3", nats.existingSecret: "0x10", auth.existingSecret: auth, image.pullSecrets: ["7"], defaults.priorityClassName: "true"}
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.labels['app.kubernetes.io/component'] == 'ingest')].kind", value: Deployment}
    asserts:
      - equal: {path: metadata.namespace, value: "456"}
      - equal: {path: 'spec.selector.matchLabels["app.kubernetes.io/instance"]', value: "123"}
      - equal: {path: "spec.template.spec.volumes[0].secret.secretName", value: "1e3"}
      - equal: {path: "spec.template.spec.containers[0].env[0].valueFrom.secretKeyRef.name", value: "0x10"}
      - equal: {path: "spec.template.spec.imagePullSecrets[0].name", value: "7"}
      - equal: {path: spec.template.spec.priorityClassName, value: "true"}
  - it: gives each service its own Postgres URL
    set: {evaluation.enabled: false, postgres: {existingSecret: db, perServiceLogins: true}, nats.existingSecret: nats}
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.labels['app.kubernetes.io/component'] == 'search')].kind", value: Deployment}
    asserts:
      - equal:
          path: spec.template.spec.volumes
          value: [{name: postgres-login, secret: {secretName: db, items: [{key: search, path: search}]}}]
      - equal:
          path: spec.template.spec.containers[0].volumeMounts
          value: [{name: postgres-login, mountPath: /etc/apiary/postgres-login, readOnly: true}]
      - contains:
          path: spec.template.spec.containers[0].env
          content: &file {name: APIARY_POSTGRES_URL_FILE, value: /etc/apiary/postgres-login/search}
  - it: lets extraEnv replace the Postgres URL
    set:
      search.extraEnv: [{name: APIARY_POSTGRES_URL, value: postgres://mine}]
      audit.extraEnv: [{name: APIARY_POSTGRES_URL_FILE, value: /mine}]
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.name =~ /search|audit/)].kind", value: Deployment, matchMany: true}
    asserts:
      - notExists: {path: spec.template.spec.volumes}
  - it: defines the Postgres URL before an extraEnv that refers to it
    set:
      evaluation.enabled: false
      postgres: {existingSecret: db, perServiceLogins: true}
      nats.existingSecret: nats
      search.extraEnv: [{name: APIARY_SEARCH_REPLICA_URL, value: "$(APIARY_POSTGRES_URL)&host=standby"}]
    documentSelector: {path: "spec.template.spec.containers[0].name", value: search}
    asserts:
      - equal:
          path: spec.template.spec.containers[0].env[3]
          value: {name: APIARY_POSTGRES_URL, valueFrom: {secretKeyRef: {name: db, key: search}}}
      - equal: {path: "spec.template.spec.containers[0].env[4].name", value: APIARY_SEARCH_REPLICA_URL}
      - notContains: {path: "spec.template.spec.containers[0].env", content: *file}
  - it: merges metadata without overriding selectors or the config checksum
    set:
      commonLabels: {team: chat, app.kubernetes.io/component: mine}
      defaults.podLabels: {team: other, app.kubernetes.io/name: mine}
      defaults.podAnnotations: {checksum/config: mine, note: kept}
    documentSelector: {path: kind, value: Deployment, matchMany: true}
    asserts:
      - equal: {path: spec.template.metadata.labels.team, value: other}
      - equal: {path: 'spec.template.metadata.labels["app.kubernetes.io/name"]', value: apiary}
      - equal: {path: spec.template.metadata.annotations.note, value: kept}
      - matchRegex: {path: 'spec.template.metadata.annotations["checksum/config"]', pattern: "^[0-9a-f]{64}$"}
  - it: strips the image digest from the version label
    set: {image.tag: "1.2.3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
    documentSelector: {path: kind, value: Deployment, matchMany: true}
    asserts:
      - equal: {path: 'metadata.labels["app.kubernetes.io/version"]', value: "1.2.3"}
  - it: removes a limit set to null
    set: {gateway.resources.limits.memory: null}
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.labels['app.kubernetes.io/component'] == 'gateway')].kind", value: Deployment}
    asserts:
      - notExists: {path: "spec.template.spec.containers[0].resources.limits.memory"}
  - it: orders topology spread constraints by zone, then node
    documentSelector: {path: kind, value: Deployment, matchMany: true}
    set: {defaults.topologySpread.node: DoNotSchedule}
    asserts:
      - equal: {path: "spec.template.spec.topologySpreadConstraints[0].topologyKey", value: topology.kubernetes.io/zone}
      - equal: {path: "spec.template.spec.topologySpreadConstraints[0].whenUnsatisfiable", value: ScheduleAnyway}
      - equal: {path: "spec.template.spec.topologySpreadConstraints[1].topologyKey", value: kubernetes.io/hostname}
      - equal: {path: "spec.template.spec.topologySpreadConstraints[1].whenUnsatisfiable", value: DoNotSchedule}
