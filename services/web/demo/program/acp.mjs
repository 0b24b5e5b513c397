// The agent's side of the Agent Client Protocol, on standard input and output, for programs that follow a
// script instead of a model.

import { exec } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";

/** What waits for a response, by request ID, or for a cancellation, by session ID. */
const awaited = new Map();

const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const receive = (key) => new Promise((resolve) => awaited.set(key, resolve));

/** One prompt of a session. */
class Turn {
  constructor({ sessionId, cwd, mcpServers }, prompt) {
    const [background, message] = prompt.map(({ text }) => text);
    Object.assign(this, { sessionId, cwd, relay: mcpServers[0], background, message });
  }

  update(update) {
    send({ method: "session/update", params: { sessionId: this.sessionId, update } });
  }

  say(text) {
    this.update({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
  }

  /** Shows a plan, of which the first done steps are completed. */
  plan(steps, done) {
    const statusOf = (i) => (i < done ? "completed" : i === done ? "in_progress" : "pending");
    const entries = steps.map((content, i) => ({ content, status: statusOf(i), priority: "medium" }));
    this.update({ sessionUpdate: "plan", entries });
  }

  /** Reports a tool call while run works, and returns run's result, which is { ok, text }. */
  async step(title, kind, run) {
    const toolCallId = randomUUID();
    this.update({ sessionUpdate: "tool_call", toolCallId, title, kind, status: "in_progress" });
    const { ok, text } = await run(toolCallId);
    const content = [{ type: "content", content: { type: "text", text } }];
    this.update({
      sessionUpdate: "tool_call_update",
      toolCallId,
      status: ok ? "completed" : "failed",
      content,
    });
    return { ok, text };
  }

  /** Runs a shell command in the session's directory. */
  shell(title, command, env = {}) {
    const options = { cwd: this.cwd, env: { ...process.env, ...env } };
    const run = (resolve) =>
      exec(command, options, (error, out, err) => resolve({ ok: !error, text: out + err }));
    return this.step(title, "execute", () => new Promise(run));
  }

  /** Calls a tool of the relay's MCP server. */
  tool(title, name, input = {}) {
    return this.step(title, "other", async () => {
      const result = await callRelay(this.relay, "tools/call", { name, arguments: input });
      return { ok: !result.isError, text: result.content[0].text };
    });
  }

  /** Asks for permission to run a tool call, and reports whether it is granted. */
  async ask(toolCall) {
    const id = randomUUID();
    const options = ["allow_once", "reject_once"].map((kind) => ({ optionId: kind, name: kind, kind }));
    send({
      id,
      method: "session/request_permission",
      params: { sessionId: this.sessionId, toolCall, options },
    });
    return (await receive(id)).outcome.optionId === "allow_once";
  }
}

async function callRelay({ url, headers }, method, params) {
  const response = await fetch(url, {
    method: "POST",
    headers: {
      ...Object.fromEntries(headers.map(({ name, value }) => [name, value])),
      "Content-Type": "application/json",
      Accept: "application/json, text/event-stream",
    },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
  });
  return (await response.json()).result;
}

/** Answers each prompt with the text that script returns for its Turn. */
export function serve(script) {
  const sessions = new Map();
  const open = async ({ sessionId = randomUUID(), ...rest }) => {
    sessions.set(sessionId, { sessionId, ...rest });
    return { sessionId };
  };
  const methods = {
    initialize: () => ({
      protocolVersion: 1,
      agentCapabilities: { loadSession: true, mcpCapabilities: { http: true } },
    }),
    "session/new": open,
    "session/load": open,
    "session/cancel": ({ sessionId }) => awaited.get(sessionId)?.(),
    "session/prompt": async ({ sessionId, prompt }) => {
      const turn = new Turn(sessions.get(sessionId), prompt);
      const reply = await Promise.race([script(turn), receive(sessionId)]);
      if (reply) turn.say(reply);
      return { stopReason: reply ? "end_turn" : "cancelled" };
    },
  };
  createInterface(process.stdin).on("line", async (line) => {
    const { id, method, params, result } = JSON.parse(line);
    if (!method) return awaited.get(id)?.(result);
    try {
      const response = await methods[method]?.(params);
      if (id !== undefined) send({ id, result: response ?? {} });
    } catch (error) {
      send({ id, error: { code: -32603, message: String(error) } });
    }
  });
}
