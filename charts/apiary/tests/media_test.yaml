suite: media storage
templates: [workloads.yaml]
release: {name: apiary}
set: {evaluation.enabled: true}
tests:
  - it: runs one pod on a volume without a bucket
    set: {defaults.autoscaling.enabled: true}
    documentSelector: &media {path: "[?(@.kind == 'Deployment' && @.metadata.name == 'apiary-media')].kind", value: Deployment}
    asserts:
      - equal: {path: spec.replicas, value: 1}
      - equal: {path: spec.strategy, value: {type: Recreate}}
      - contains: {path: spec.template.spec.volumes, content: {name: data, persistentVolumeClaim: {claimName: apiary-media}}}
  - it: runs stateless replicas with a bucket
    set: {media.s3: {bucket: files, existingSecret: s3}}
    documentSelector: *media
    asserts:
      - equal: {path: spec.replicas, value: 2}
      - contains: {path: spec.template.spec.volumes, content: {name: data, emptyDir: {}}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: APIARY_MEDIA_S3_SECRET_KEY, valueFrom: {secretKeyRef: {name: s3, key: secret-key}}}
