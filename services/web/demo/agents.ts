// Hosted agents under the real harness, with the scripted program in program/.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { type Event, Kind, now, tagValue } from "../src/relay/events";
import type { Agent } from "../src/relay/schema";
import type { Client } from "./client";
import { inherited, repositoryRoot } from "./server";

const programDirectory = join(import.meta.dirname, "program");

const jobs = {
  Pilot: "Fix bugs, and ask Scout for a review.",
  Scout: "Review branches, and investigate alerts.",
};

/** How long a card stays open before the agents' owner approves it, in seconds. */
const approvalDelay = 3;

/** Creates Pilot and Scout. Both are in a private channel too, which they cannot read from the others. */
export async function addAgents(owner: Client, channels: string[]): Promise<Agent[]> {
  await owner.publish(Kind.CreateChannel, { h: "security", name: "security", visibility: "private" });
  await owner.publish(Kind.Chat, { h: "security" }, "Confidential: the audit found that retries overflow.");
  const agents = [];
  for (const [name, job] of Object.entries(jobs)) {
    const instructions = `This demo agent follows a script, and has no model. ${job}`;
    const request = { name, instructions, anyone: true, channels: [...channels, "security"] };
    agents.push(await owner.post<Agent>("/api/agents", request));
  }
  return agents;
}

/** Runs an agent's harness, which keeps its threads in data. It returns a function to stop the harness. */
export function runAgent({ name, token }: Agent, origin: string, data: string, pauseMs = 0) {
  const relay = ["--relay", origin, "--connect", `127.0.0.1:${new URL(origin).port}`];
  // The script runs no command that a prompt chooses, so it needs no container.
  const sandbox = ["--data", join(data, name), "--sandbox", "none", "--ask", "never"];
  const program = [process.execPath, join(programDirectory, "main.mjs"), name, String(pauseMs)];
  const child = spawn("bin/apiary", ["agent", "run", ...relay, ...sandbox, "--", ...program], {
    cwd: repositoryRoot,
    env: { ...Object.fromEntries(inherited), APIARY_TOKEN: token },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  child.stderr.on("data", (chunk) => {
    log = (log + chunk).slice(-4000);
  });
  const exited = once(child, "close").then(([code]) => code && console.warn(`${name} stopped:\n${log}`));
  return async () => {
    child.kill();
    await exited;
  };
}

/** Plays the agents' owner, who approves each of their requests. A visitor cannot decide them. */
export function approveRequests(owner: Client) {
  const decided = new Set<string>();
  const approve = async () => {
    const filter = { kinds: [Kind.ApprovalRequested], "#p": [owner.pubkey], until: now() - approvalDelay };
    for (const card of await owner.post<Event[]>("/query", [{ ...filter, limit: 20 }])) {
      if (!tagValue(card, "agent") || decided.has(card.id)) continue;
      decided.add(card.id);
      await owner.publish(Kind.GrantApproval, { d: tagValue(card, "d") });
    }
  };
  // A card can expire first, and the relay can stop.
  setInterval(() => approve().catch(() => {}), 2000).unref();
}
