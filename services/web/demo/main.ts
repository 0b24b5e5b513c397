// Runs the all-in-one with a sample workspace, which is deleted on exit. Usage: main.ts [PORT]

import { readFileSync } from "node:fs";
import { hexToBytes } from "nostr-tools/utils";
import { Client } from "./client";
import { seedIncident } from "./incident";
import { checkout, push } from "./repository";
import { seed } from "./seed";
import { startServer } from "./server";

// The terminal also interrupts the relay. Stay alive until it exits, to delete its data.
process.on("SIGINT", () => {});

const port = process.argv[2] ?? "3000";
const relay = await startServer(
  "bin/apiary",
  ["serve", "--owner-link", "--listen", `127.0.0.1:${port}`],
  /http\S+\/invite\/\S+/,
);
process.on("SIGTERM", relay.stop);

const keyFile = `${relay.data}/operator.key`;
try {
  const owner = new Client(`http://localhost:${port}`, hexToBytes(readFileSync(keyFile, "utf8").trim()));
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
    ${relay.match}

For the operator view, sign in with the key in ${keyFile}:
    http://operator.localhost:${port}

Press Ctrl-C to stop the relay and delete the workspace.`);
