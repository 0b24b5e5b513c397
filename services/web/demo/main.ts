// Runs the all-in-one with a sample workspace, which is deleted on exit. Usage: main.ts [PORT]

import { execFileSync } from "node:child_process";
import { Client } from "./client";
import { seedIncident } from "./incident";
import { checkout, push } from "./repository";
import { seed } from "./seed";
import { repositoryRoot, startServer } from "./server";

// The terminal also interrupts the relay. Stay alive until it exits, to delete its data.
process.on("SIGINT", () => {});

const port = process.argv[2] ?? "3000";
const relay = await startServer(
  "bin/apiary",
  ["serve", "--owner-link", "--listen", `127.0.0.1:${port}`],
  /(?<=\/invite\/)\S+/,
);
process.on("SIGTERM", relay.stop);

const origin = `http://localhost:${port}`;
let ownerLink: string;
try {
  const owner = new Client(origin);
  await owner.post("/api/invites/claim", { code: relay.match });
  const invite = ["community", "invite-owner", "localhost", "--data", relay.data, "--link", origin];
  ownerLink = execFileSync("bin/apiary", invite, { cwd: repositoryRoot, encoding: "utf8" }).trim();
  const team = await seed(owner);
  try {
    push(team.tomas, `/git/${team.tomas.pubkey}/checkout`, checkout, ["main", "fix/jitter"]);
  } catch (error) {
    console.warn(`The sample repository is empty. Is git installed? ${error}`);
  }
  await seedIncident(owner, team);
  await owner.patch("/api/settings", { default_channels: ["general", "engineering", "incidents"] });
} catch (error) {
  await relay.stop();
  throw error;
}

console.log(`Open this link to join the sample workspace as an owner (it works once):
    ${ownerLink}

For the operator view, sign in with the key in ${relay.data}/operator.key:
    http://operator.localhost:${port}

Press Ctrl-C to stop the relay and delete the workspace.`);
