suite: keys
release: {name: apiary, namespace: apiary}
capabilities: {majorVersion: "1", minorVersion: "37"}
set: {postgres.existingSecret: postgres, nats.existingSecret: nats}
tests:
  - it: generates the keys before the migration, without the database's sidecar or account
    template: templates/keys.yaml
    set: {jobs: {serviceAccountName: cloud, initContainers: [{name: proxy, image: proxy}]}}
    documentSelector: &job {path: kind, value: Job}
    asserts:
      - contains: {path: &args "spec.template.spec.containers[0].args", content: --keys=apiary-generated-keys}
      - equal: {path: 'metadata.annotations["helm.sh/hook"]', value: "pre-install,pre-upgrade"}
      - equal: {path: 'metadata.annotations["helm.sh/hook-weight"]', value: "-2"}
      - equal: {path: spec.template.spec.serviceAccountName, value: apiary-keys}
      - notExists: {path: spec.template.spec.initContainers}
  - it: may only create Secrets
    template: templates/keys.yaml
    documentSelector: {path: kind, value: Role}
    asserts:
      - equal: {path: rules, value: [{apiGroups: [""], resources: [secrets], verbs: [create]}]}
  - it: uses plain resources when hooks are disabled
    template: templates/keys.yaml
    set: {migrations.useHelmHooks: false}
    asserts:
      - notExists: {path: metadata.annotations}
  - it: needs no access to the API with the operator's own keys
    template: templates/keys.yaml
    set: {auth.existingSecret: own}
    asserts:
      - hasDocuments: {count: 0}
  - it: generates only the passwords for an evaluation with the operator's own keys
    template: templates/keys.yaml
    set: {auth.existingSecret: own, evaluation.enabled: true, postgres.existingSecret: "", nats.existingSecret: ""}
    documentSelector: *job
    asserts:
      - contains: {path: *args, content: --passwords=apiary-generated-passwords}
      - notContains: {path: *args, content: --keys=own}
  - it: gives the Secret the chart's labels, except the one by which Argo CD prunes
    template: templates/keys.yaml
    set: {commonLabels: {cost-center: "42"}, commonAnnotations: {owner: platform}}
    documentSelector: *job
    asserts:
      - equal:
          path: *args
          value: [auth, create-secrets, --namespace=apiary, --keys=apiary-generated-keys, --existing=/existing,
            --label=app.kubernetes.io/component=keys, --label=app.kubernetes.io/managed-by=Helm,
            --label=app.kubernetes.io/name=apiary, --label=app.kubernetes.io/part-of=apiary, --label=cost-center=42,
            --annotation=owner=platform]
  - it: sees that the keys exist by their public entry
    template: templates/keys.yaml
    documentSelector: *job
    asserts:
      - equal:
          path: spec.template.spec.volumes[1].projected.sources
          value: [{secret: {name: apiary-generated-keys, optional: true, items: [{key: trusted-keys, path: apiary-generated-keys}]}}]
  - it: gives every service the trusted keys
    template: templates/workloads.yaml
    documentSelector: {path: kind, value: Deployment, matchMany: true}
    asserts:
      - contains:
          path: &env "spec.template.spec.containers[0].env"
          content: &trusted {name: APIARY_AUTH_TRUSTED_KEYS, valueFrom: {secretKeyRef: {name: apiary-generated-keys, key: trusted-keys}}}
  - it: gives the community Job the trusted keys
    template: templates/communities.yaml
    documentSelector: *job
    asserts:
      - contains: {path: *env, content: *trusted}
  - it: gives helm test the trusted keys
    template: templates/tests/selftest.yaml
    asserts:
      - contains: {path: "spec.containers[0].env", content: *trusted}
  - it: signs the audit log by default, whatever entry the values name for another Secret
    template: templates/workloads.yaml
    set: {auditKey.secretKey: other}
    documentSelector: {path: "spec.template.spec.containers[0].name", value: audit}
    asserts:
      - contains: {path: *env, content: {name: APIARY_AUDIT_SIGNING_KEY, valueFrom: {secretKeyRef: {name: apiary-generated-keys, key: audit-key}}}}
  - it: prefers a key's own Secret, and tolerates that the operator's Secret lacks the others
    template: templates/workloads.yaml
    set: {auth.existingSecret: own, relayKey: {existingSecret: shared, secretKey: other}}
    documentSelector: &ingest {path: "spec.template.spec.containers[0].name", value: ingest}
    asserts:
      - contains: {path: *env, content: {name: APIARY_INGEST_RELAY_KEY, valueFrom: {secretKeyRef: {name: shared, key: other}}}}
      - contains: {path: *env, content: {name: APIARY_INGEST_ESCROW_SECRET, valueFrom: {secretKeyRef: {name: own, key: escrow-secret, optional: true}}}}
  - it: reads restored keys under the names of their files
    template: templates/workloads.yaml
    set: {dataKeys.existingSecret: restored, escrowSecret.existingSecret: rotated}
    documentSelector: *ingest
    asserts:
      - contains: {path: *env, content: {name: APIARY_INGEST_RELAY_KEY, valueFrom: {secretKeyRef: {name: restored, key: relay.key}}}}
      - contains: {path: *env, content: {name: APIARY_INGEST_ESCROW_SECRET, valueFrom: {secretKeyRef: {name: rotated, key: escrow-secret}}}}
  - it: does not advertise the generated relay key beside a restored one
    template: templates/workloads.yaml
    set: {dataKeys.existingSecret: restored}
    documentSelector: {path: "spec.template.spec.containers[0].name", value: gateway}
    asserts:
      - notContains: {path: *env, content: {name: APIARY_GATEWAY_RELAY_PUBKEY}, any: true}
  - it: leaves a key to an extraEnv that names its file
    template: templates/workloads.yaml
    set: {ingest.extraEnv: [{name: APIARY_INGEST_RELAY_KEY_FILE, value: /vault/relay-key}]}
    documentSelector: *ingest
    asserts:
      - notContains: {path: *env, content: {name: APIARY_INGEST_RELAY_KEY}, any: true}
      - contains: {path: *env, content: {name: APIARY_INGEST_ESCROW_SECRET}, any: true}
  - it: puts the generated keys into backups
    template: templates/backup.yaml
    set: {backup: {enabled: true, recipients: [age1test], existingClaim: backups}}
    documentSelector: {path: kind, value: CronJob}
    asserts:
      - contains: {path: &backup "spec.jobTemplate.spec.template.spec.containers[0].env", content: {name: APIARY_INGEST_RELAY_KEY}, any: true}
      - contains: {path: *backup, content: {name: APIARY_INGEST_ESCROW_SECRET}, any: true}
      - contains: {path: *backup, content: {name: APIARY_AUDIT_SIGNING_KEY}, any: true}
