// An agent that speaks the Agent Client Protocol on stdio, and follows a script instead of a model.

import { createInterface } from "node:readline";

const awaited = new Map();
/** Apiary's MCP server for each session. */
const servers = new Map();
let lastId = 0;

const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const receive = (key) => new Promise((resolve) => awaited.set(key, resolve));
const update = (sessionId, update) => send({ method: "session/update", params: { sessionId, update } });
const say = (session, text) =>
  update(session, { sessionUpdate: "agent_message_chunk", content: { type: "text", text } });

/** The word after the last "please" in a prompt selects the script. */
const scripts = {
  async deploy(sessionId) {
    const step = (content, status) => ({ content, status, priority: "medium" });
    const entries = [step("Run the tests", "completed"), step("Roll out", "in_progress")];
    const command = `./rollout --note '<img src=x> **now**' --image ${"f".repeat(128)} \u202e&& echo done`;
    const toolCall = {
      toolCallId: `call-${++lastId}`,
      title: "Shell",
      kind: "execute",
      rawInput: { command },
    };
    const options = ["allow_once", "reject_once"].map((kind) => ({ optionId: kind, name: kind, kind }));
    update(sessionId, { sessionUpdate: "plan", entries });
    update(sessionId, { sessionUpdate: "tool_call", status: "pending", ...toolCall });
    say(sessionId, "The tests pass. ");
    send({ id: lastId, method: "session/request_permission", params: { sessionId, toolCall, options } });
    const { outcome } = await receive(lastId);
    say(sessionId, outcome.optionId === "allow_once" ? "It is live." : "I was not allowed.");
    return "end_turn";
  },
  async announce(sessionId) {
    const { url, headers } = servers.get(sessionId);
    const params = { name: "send_message", arguments: { channel: "general", text: "Version 2 is **out**" } };
    const response = await fetch(url, {
      method: "POST",
      headers: {
        ...Object.fromEntries(headers.map(({ name, value }) => [name, value])),
        "Content-Type": "application/json",
        Accept: "application/json, text/event-stream",
      },
      body: JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tools/call", params }),
    });
    say(sessionId, `The tool said: ${await response.text()}`);
    return "end_turn";
  },
  async ponder(sessionId) {
    say(sessionId, "Let me think.");
    await receive(sessionId);
    return "cancelled";
  },
};

const methods = {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { mcpCapabilities: { http: true } } }),
  "session/new": ({ mcpServers }) => {
    const sessionId = `session-${++lastId}`;
    servers.set(sessionId, mcpServers[0]);
    return { sessionId };
  },
  "session/cancel": ({ sessionId }) => awaited.get(sessionId)?.(),
  "session/prompt": async ({ sessionId, prompt }) => {
    const name = JSON.stringify(prompt)
      .match(/(?<=please )\w+/g)
      .at(-1);
    const stopReason = await scripts[name](sessionId);
    return { stopReason, usage: { inputTokens: 1000, outputTokens: 200, totalTokens: 1200 } };
  },
};

createInterface(process.stdin).on("line", async (line) => {
  const { id, method, params, result } = JSON.parse(line);
  if (!method) return awaited.get(id)?.(result);
  const response = await methods[method]?.(params);
  if (id !== undefined) send({ id, result: response ?? {} });
});
