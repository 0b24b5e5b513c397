# Strings that YAML would parse as other types if unquoted, and maximum-length names.
nameOverride: a23456789-123456789-123456789-12345678--123456789-123456789-123
image: {registry: "10.0.0.1:5000", tag: "1.20", pullSecrets: ["7", "null"]}
commonLabels: {"1": "true"}
commonAnnotations: {"2": "null"}
postgres: {existingSecret: "1e3", urlKey: "0x10", migration: {existingSecret: "2e3", urlKey: "010"}}
nats: {existingSecret: "0.1", urlKey: "on", credentialsKey: "1.5", caKey: "null"}
auth: {existingSecret: apiary-auth}
relayKey: {existingSecret: "12", publicKey: "no", secretKey: "yes"}
communities: [{host: "127.0.0.1", access: open, name: "null"}]
defaults: {priorityClassName: "true", nodeSelector: {"3": "1e3"}, config: {log.level: "off"}}
ingress: {enabled: true, className: "1", hosts: ["10.example"], tls: [{secretName: "1e3"}]}
serviceMonitor: {enabled: true, interval: "30", labels: {"4": "5"}}
networkPolicy: {metricsFrom: [{podSelector: {}}]}
