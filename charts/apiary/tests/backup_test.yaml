suite: backup
templates: [backup.yaml]
values: [../testdata/base.yaml]
set:
  networkPolicy.enabled: false
  backup: {recipients: [age1example], existingClaim: backups}
tests:
  - it: is off by default
    asserts:
      - hasDocuments: {count: 0}
  - it: requires a destination
    set: {backup.enabled: true, backup.existingClaim: ""}
    asserts:
      - failedTemplate: {errorPattern: requires backup.recipients and backup.existingClaim}
  - it: runs next to the media volume
    set: {backup.enabled: true, media.s3.bucket: ""}
    asserts:
      - exists: {path: spec.jobTemplate.spec.template.spec.affinity.podAffinity}
      - equal:
          path: spec.jobTemplate.spec.template.spec.containers[0].args
          value: [backup, /backups, --keep=7, --recipient=age1example, --data=/data]
  - it: reads the bucket as the database's owner
    set:
      backup.enabled: true
      evaluation.enabled: false
      media.s3.bucket: files
      postgres: {existingSecret: services, migration: {existingSecret: owner}}
    asserts:
      - notExists: {path: spec.jobTemplate.spec.template.spec.affinity}
      - contains:
          path: spec.jobTemplate.spec.template.spec.containers[0].args
          content: --media.s3.bucket=files
      - equal:
          path: spec.jobTemplate.spec.template.spec.containers[0].env[0].valueFrom.secretKeyRef.name
          value: owner
