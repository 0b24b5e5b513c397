// Runs the all-in-one with a sample workspace, which is deleted on exit. Usage: main.ts [PORT]

import { execFileSync } from "node:child_process";
import { Kind } from "../src/relay/events";
import { addAgents, approveRequests, runAgent } from "./agents";
import { Client } from "./client";
import { awaitEvent, seedIncident } from "./incident";
import { checkout, push } from "./repository";
import { seed } from "./seed";
import { repositoryRoot, startServer } from "./server";
import { seedTeams, welcomeVisitor } from "./teams";

// The terminal also interrupts the relay. Stay alive until it exits, to delete its data.
process.on("SIGINT", () => {});

console.log("Preparing the sample workspace, which takes up to a minute.");

const port = process.argv[2] ?? "3000";
const relay = await startServer(
  "bin/apiary",
  ["serve", "--owner-link", "--listen", `127.0.0.1:${port}`],
  /(?<=\/invite\/)\S+/,
);
let harnesses: (() => Promise<void>)[] = [];
const stopAgents = () => Promise.all(harnesses.map((stop) => stop()));
const stop = () => stopAgents().then(relay.stop);
process.on("SIGTERM", stop);
void relay.exited.then(stopAgents);

/** How long the agents pause between steps, so that a visitor can watch them. */
const pauseMs = 1200;
const channels = ["general", "engineering", "incidents"];
const request = "@Pilot the retry delay overflows, as reported in #security. Can you fix it?";

const origin = `http://localhost:${port}`;
let ownerLink: string;
try {
  const owner = new Client(origin);
  await owner.post("/api/invites/claim", { code: relay.match });
  const invite = ["community", "invite-owner", "localhost", "--data", relay.data, "--link", origin];
  ownerLink = execFileSync("bin/apiary", invite, { cwd: repositoryRoot, encoding: "utf8" }).trim();
  const team = await seed(owner);
  await seedTeams(owner);
  // An agent starts in this repository for every asker only if Tomás is an admin of its channel.
  await owner.publish(Kind.PutUser, { h: "engineering", p: team.tomas.pubkey, role: "admin" });
  push(team.tomas, `/git/${team.tomas.pubkey}/checkout`, checkout, ["main", "fix/jitter"]);
  const agents = await addAgents(owner, [...channels, "random"]);
  harnesses = agents.map((agent) => runAgent(agent, origin, `${relay.data}/agents`, pauseMs));
  approveRequests(owner);
  await owner.publish(
    Kind.Chat,
    { h: "engineering" },
    "In this demo, Pilot and Scout follow a **script** instead of a model. Their tools and permissions are real.",
  );
  await team.tomas.publish(Kind.Chat, { h: "engineering", p: agents[0]?.pubkey ?? "" }, request);
  await seedIncident(owner, team.priya);
  await awaitEvent(owner, Kind.Chat, "ready to merge");
  await owner.patch("/api/settings", { default_channels: channels });
  await welcomeVisitor(owner, team);
} catch (error) {
  await stop();
  throw error;
}

console.log(`Open this link to join the sample workspace as an owner (it works once):
    ${ownerLink}

In #engineering, send "@Pilot fix the retry delay", and open the thread to watch the agent work. Then
choose Review and Merge. The agents follow a script, so they need no model key.

Open Inbox to catch up with the other channels.

For the operator view, sign in with the key in ${relay.data}/operator.key:
    http://operator.localhost:${port}

Press Ctrl-C to stop the relay and delete the workspace.`);
