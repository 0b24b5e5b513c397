suite: release name validation
values: [../testdata/base.yaml]
capabilities: {majorVersion: "1", minorVersion: "37"}
templates: [templates/validate.yaml]
tests:
  - it: rejects a name that starts with a digit
    release: {name: "123", namespace: apiary}
    asserts:
      - failedTemplate: {errorPattern: "invalid Service name 123-apiary-gateway"}
  - it: rejects a name that contains a dot
    release: {name: a.apiary, namespace: apiary}
    asserts:
      - failedTemplate: {errorPattern: "invalid Service name a.apiary-gateway"}
  - it: accepts any name with fullnameOverride
    release: {name: "123", namespace: apiary}
    set: {fullnameOverride: relay}
    asserts:
      - notFailedTemplate: {}
