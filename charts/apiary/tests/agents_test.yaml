suite: agents
release: {name: apiary, namespace: team}
templates: [templates/agents.yaml]
set:
  evaluation.enabled: true
  agents:
    - name: scout
      relay: https://team.example
      existingSecret: scout
      image: scout
      command: [opencode]
      flags: ["--repository=https://github.com/acme/shop=0123456789abcdef0123456789abcdef", --ask=always]
      turns: {runtimeClassName: gvisor, quota: {limits.memory: 8Gi}}
    - {name: critic, relay: "https://team.example", existingSecret: critic, image: critic, command: [critic]}
tests:
  - it: passes flags to the harness and the command to the agent
    documentIndex: 0
    asserts:
      - equal:
          path: spec.template.spec.containers[0].args
          value: [agent, run, "--relay=https://team.example", --data=/data, "--admin-listen=0.0.0.0:9090",
            --sandbox=kubernetes, --namespace=apiary-agent-scout-a76624, --image=scout,
            '--pod-spec={"runtimeClassName":"gvisor"}',
            "--repository=https://github.com/acme/shop=0123456789abcdef0123456789abcdef", --ask=always, --, opencode]
  - it: accepts access to the node only on request
    documentIndex: 0
    set:
      agents: [{name: a, relay: "https://a.example", existingSecret: a, image: a, command: [a], turns: {allowNodeAccess: true}}]
    asserts:
      - contains: {path: "spec.template.spec.containers[0].args", content: --allow-node-access}
      - notContains: {path: "spec.template.spec.containers[0].args", content: '--pod-spec={"allowNodeAccess":true}'}
  - it: keeps the threads on the agent's own volume
    documentIndex: 0
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content: {name: data, persistentVolumeClaim: {claimName: apiary-agent-scout}}
  - it: keeps that volume when the agent or the release is removed
    documentIndex: 1
    asserts:
      - isKind: {of: PersistentVolumeClaim}
      - equal: {path: 'metadata.annotations["helm.sh/resource-policy"]', value: keep}
  - it: gives an agent only its own Secret, and not as a file
    documentIndex: 10
    asserts:
      - equal: {path: metadata.name, value: apiary-agent-critic}
      - equal: {path: "spec.template.spec.containers[0].envFrom", value: [{secretRef: {name: critic}}]}
      - equal: {path: spec.template.spec.serviceAccountName, value: apiary-agent-critic}
      - notExists: {path: "spec.template.spec.volumes[*].secret"}
  - it: admits nothing, and reaches only DNS, HTTPS and the API server
    documentIndex: 9
    set: {networkPolicy.extraEgress: [{ports: [{port: 4317}]}]}
    asserts:
      - notExists: {path: spec.ingress}
      - equal:
          path: spec.egress
          value: [{ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]}, {ports: [{port: 443}, {port: 6443}]}]
  - it: runs the turns under the restricted standard
    documentIndex: 4
    asserts:
      - equal: {path: metadata.name, value: apiary-agent-scout-a76624}
      - equal: {path: 'metadata.labels["pod-security.kubernetes.io/enforce"]', value: restricted}
  - it: denies the turns all traffic, even without the other network policies
    set: {networkPolicy.enabled: false}
    documentIndex: 5
    asserts:
      - equal: {path: metadata.namespace, value: apiary-agent-scout-a76624}
      - equal: {path: spec, value: {podSelector: {}, policyTypes: [Ingress, Egress]}}
  - it: limits the number of pods in a namespace that it creates
    documentIndex: 6
    asserts:
      - equal: {path: spec.hard, value: {pods: "16", limits.memory: 8Gi}}
  - it: lets the harness manage only the pods of its own turns
    documentIndex: 7
    asserts:
      - isKind: {of: Role}
      - equal: {path: metadata.namespace, value: apiary-agent-scout-a76624}
      - equal:
          path: rules
          value:
            - {apiGroups: [""], resources: [pods], verbs: [create, get, delete, deletecollection]}
            - {apiGroups: [""], resources: [pods/exec], verbs: [create, get]}
  - it: passes an existing namespace and the platform's IDs to the harness
    set: &policies
      platformAssignsIDs: true
      agents: [{name: a, relay: "https://a.example", existingSecret: a, image: a, command: [a], turns: {existingNamespace: turns}}]
    documentIndex: 0
    asserts:
      - equal:
          path: spec.template.spec.containers[0].args
          value: [agent, run, "--relay=https://a.example", --data=/data, "--admin-listen=0.0.0.0:9090",
            --sandbox=kubernetes, --namespace=turns, --image=a, --platform-assigns-ids, --, a]
  - it: denies all traffic in an existing namespace too
    set: *policies
    documentIndex: 4
    asserts:
      - equal: {path: metadata.namespace, value: turns}
      - equal: {path: spec, value: {podSelector: {}, policyTypes: [Ingress, Egress]}}
