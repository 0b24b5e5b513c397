# Values for the agent that e2e.sh runs. The script replaces the words in capitals. The program speaks just enough
# ACP to report how many turns its directory has seen, and whether it can reach the Kubernetes API.
networkPolicy:
  agentEgress: [{}] # the port of the Gateway's proxy depends on its controller
agents:
  - name: probe
    relay: https://team.example
    existingSecret: probe
    image: IMAGE
    storage: 1Gi
    flags: [--memory=512MiB, --max-thread-size=64MiB, --cpus=0.5, "--connect=GATEWAY_ADDRESS:443"]
    resources: {requests: {cpu: 10m}}
    extraEnv: [{name: SSL_CERT_FILE, value: /ca/ca.crt}]
    extraVolumeMounts: [{name: ca, mountPath: /ca}]
    extraVolumes: [{name: ca, secret: {secretName: apiary-ca, items: [{key: ca.crt, path: ca.crt}]}}]
    command:
      - sh
      - -ec
      - |
        read -r _; echo '{"id":1,"result":{"protocolVersion":1}}'
        read -r _; echo '{"id":2,"result":{"sessionId":"s"}}'
        read -r _; echo >>turns; chmod 600 turns
        if curl -ksm 5 "https://$KUBERNETES_SERVICE_HOST" >&2; then state=exposed; else state=confined; fi
        printf '{"method":"session/update","params":{"sessionId":"s","update":{"sessionUpdate":"agent_message_chunk",'
        printf '"content":{"type":"text","text":"turn %s, %s"}}}}\n' "$(wc -l <turns)" "$state"
        echo '{"id":3,"result":{"stopReason":"end_turn"}}'
        cat >/dev/null
