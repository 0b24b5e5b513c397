# Values for the agent that e2e.sh runs, which sets its image. The program speaks just enough ACP to run each
# prompt as a shell script, and to reply with the output. The script finds the rest of the prompt in $BACKGROUND.
networkPolicy:
  agentEgress: [{}] # the port of the Gateway's proxy depends on its controller
agents:
  - name: probe
    relay: http://localhost:3000
    existingSecret: probe
    image: agent
    storage: 1Gi
    flags: ["--connect=apiary-gateway:80", --memory=512MiB, --max-thread-size=64MiB, --cpus=1]
    resources: {requests: {cpu: 10m}}
    command:
      - node
      - -e
      - |
        const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
        const results = { initialize: { protocolVersion: 1 }, "session/new": { sessionId: "s" } };
        readline.createInterface({ input: process.stdin }).on("line", (line) => {
          const { id, method, params } = JSON.parse(line);
          if (method === "session/prompt") {
            const [background, prompt] = params.prompt.map((block) => block.text);
            const env = { ...process.env, BACKGROUND: background };
            const text = child_process.execSync(prompt.replace("@Probe", ""), { env, encoding: "utf8" });
            const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
            send({ method: "session/update", params: { sessionId: "s", update } });
          }
          if (id) send({ id, result: results[method] ?? { stopReason: "end_turn" } });
        });
