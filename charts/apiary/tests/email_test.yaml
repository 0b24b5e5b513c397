suite: email
release: {name: apiary}
set: {evaluation.enabled: true, email.existingSecret: smtp}
tests:
  - it: gives workflow the URL and the sender
    templates: [templates/workloads.yaml]
    set: {email.from: apiary@example.com}
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.name == 'apiary-workflow')].kind", value: Deployment}
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: APIARY_WORKFLOW_SMTP_URL, valueFrom: {secretKeyRef: {name: smtp, key: url}}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: APIARY_WORKFLOW_SMTP_FROM, value: apiary@example.com}
  - it: lets workflow reach the server
    templates: [templates/networkpolicy.yaml]
    set: {email.from: apiary@example.com}
    documentSelector: {path: metadata.name, value: apiary-workflow}
    asserts:
      - contains: {path: spec.egress, content: {ports: [{port: 465}, {port: 587}]}}
  - it: requires a sender
    templates: [templates/workloads.yaml]
    asserts:
      - failedTemplate: {errorPattern: requires email.from}
