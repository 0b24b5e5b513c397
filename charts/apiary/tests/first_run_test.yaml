suite: the evaluation's first run
values: [../ci/evaluation-values.yaml]
release: {name: apiary, namespace: apiary}
capabilities: {majorVersion: "1", minorVersion: "37"}
tests:
  - it: prints an owner's link for the forwarded address
    template: templates/tests/selftest.yaml
    documentIndex: 1
    asserts:
      - equal: {path: metadata.name, value: apiary-test-owner-link} # skaffold.yaml has this name
      - equal:
          path: spec.containers[0].args
          value: [community, invite-owner, localhost, "--ingest=apiary-ingest:7401", "--link=http://localhost:3000"]
  - it: prints no link if the operator's key is private
    template: templates/tests/selftest.yaml
    set: {auth.existingSecret: keys}
    asserts:
      - hasDocuments: {count: 1}
  - it: gives ingest an escrow secret, which agents need
    template: templates/workloads.yaml
    documentSelector: &ingest {path: "[?(@.kind == 'Deployment' && @.metadata.name == 'apiary-ingest')].kind", value: Deployment}
    asserts:
      - contains: &escrow
          path: spec.template.spec.containers[0].env
          content: {name: APIARY_INGEST_ESCROW_SECRET, valueFrom: {secretKeyRef: {name: apiary-evaluation, key: escrow-secret}}}
  - it: does not combine the public escrow secret with private keys
    template: templates/workloads.yaml
    set: {auth.existingSecret: keys}
    documentSelector: *ingest
    asserts:
      - notContains: *escrow
