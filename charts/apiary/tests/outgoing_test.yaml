suite: outgoing
release: {name: apiary}
set: {evaluation.enabled: true, outgoing.proxy: "http://proxy:3128", outgoing.caConfigMap: corporate}
tests:
  - it: gives workflow the proxy and the certificates
    templates: [templates/workloads.yaml]
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.name == 'apiary-workflow')].kind", value: Deployment}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: HTTPS_PROXY, value: "http://proxy:3128"}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: SSL_CERT_FILE, value: /etc/apiary/ca/ca.crt}}
      - contains: {path: spec.template.spec.volumes, content: {name: outgoing-ca, configMap: {name: corporate}}}
  - it: reads a proxy with a password from a Secret
    templates: [templates/workloads.yaml]
    set: {outgoing.proxySecret: proxy}
    documentSelector: {path: "[?(@.kind == 'Deployment' && @.metadata.name == 'apiary-ingest')].kind", value: Deployment}
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: HTTPS_PROXY, valueFrom: {secretKeyRef: {name: proxy, key: url}}}
  - it: lets media reach the proxy
    templates: [templates/networkpolicy.yaml]
    documentSelector: {path: metadata.name, value: apiary-media}
    asserts:
      - contains: {path: spec.egress, content: {ports: [{port: 3128}, {port: 8080}]}}
  - it: keeps the gateway from the proxy
    templates: [templates/networkpolicy.yaml]
    documentSelector: {path: metadata.name, value: apiary-gateway}
    asserts:
      - notContains: {path: spec.egress, content: {ports: [{port: 3128}, {port: 8080}]}}
