suite: agents
release: {name: apiary}
templates: [templates/agents.yaml]
set:
  evaluation.enabled: true
  agents:
    - {name: scout, relay: "https://team.example", existingSecret: scout, image: scout, command: [opencode], flags: [--ask=always]}
    - {name: critic, relay: "https://team.example", existingSecret: critic, image: critic, command: [critic]}
tests:
  - it: passes flags to the harness and the command to the agent
    documentIndex: 0
    asserts:
      - equal:
          path: spec.template.spec.containers[0].args
          value: ["--relay=https://team.example", --data=/data, --ask=always, --, opencode]
  - it: keeps the threads on the agent's own volume
    documentIndex: 0
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content: {name: data, persistentVolumeClaim: {claimName: apiary-agent-scout}}
  - it: gives an agent only its own Secret, and not as a file
    documentIndex: 3
    asserts:
      - equal: {path: metadata.name, value: apiary-agent-critic}
      - equal: {path: "spec.template.spec.containers[0].envFrom", value: [{secretRef: {name: critic}}]}
      - equal: {path: spec.template.spec.automountServiceAccountToken, value: false}
      - notExists: {path: "spec.template.spec.volumes[*].secret"}
  - it: admits nothing, and reaches only DNS and HTTPS
    documentIndex: 2
    set: {networkPolicy.extraEgress: [{ports: [{port: 4317}]}]}
    asserts:
      - notExists: {path: spec.ingress}
      - equal:
          path: spec.egress
          value: [{ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]}, {ports: [{port: 443}]}]
  - it: renders only the pods and volumes without network policies
    set: {networkPolicy.enabled: false}
    asserts:
      - hasDocuments: {count: 4}
