import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, realpathSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { dirname } from "node:path";
import { getPublicKey } from "nostr-tools/pure";
import { repositoryRoot, startServer } from "../demo/server";

export const operatorSecret = new Uint8Array(32).fill(1);

/** Part of cluster.json. */
interface Cluster {
  url: string;
  database_url: string;
  operator_key: string;
  processes: { service: string; pid: number; address: string }[];
}

export const cluster = (): Cluster =>
  JSON.parse(readFileSync(`${process.env.CLUSTER_DATA}/cluster.json`, "utf8"));

export function replica(service: string, index = 0) {
  const found = cluster().processes.filter((process) => process.service === service)[index];
  if (!found?.pid) throw new Error(`${service} replica ${index} is not running`);
  return found;
}

/** Runs a program in the repository's root and returns its output. */
export function run(program: string, ...args: string[]): string {
  const env = { ...process.env, APIARY_AUTH_KEY_FILE: cluster().operator_key };
  return execFileSync(program, args, { cwd: repositoryRoot, env, encoding: "utf8" }).trim();
}

/** Runs a statement in the cluster's database, and returns what psql prints. */
export function psql(sql: string): string {
  const binaries = dirname(realpathSync(`${run("tools/setup/postgres.sh", "--check")}/postgres`));
  return run(`${binaries}/psql`, "-Xc", sql, cluster().database_url);
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/**
 * Starts this worker's cluster, with two gateways, and returns the function that stops it. It sends email
 * only if smtpUrl is set.
 */
export async function startCluster(smtpUrl?: string) {
  const port = await freePort();
  const args = [`--port=${port}`, "--ingests=1", "--fanouts=1", "--searches=1"];
  const { data, stop } = await startServer("bin/cluster", args, /^ready/m, {
    APIARY_GATEWAY_OPERATOR_HOSTS: `operator.localhost:${port}`,
    APIARY_GATEWAY_OPERATOR_KEYS: getPublicKey(operatorSecret),
    APIARY_WORKFLOW_PUSH_ALLOW: "127.0.0.1",
    APIARY_WORKFLOW_WEBHOOK_ALLOW: "127.0.0.1",
    APIARY_INGEST_EXPIRY_INTERVAL: "2s",
    APIARY_INGEST_SIGN_IN_ALLOW: "127.0.0.1",
    APIARY_INGEST_JOIN_TERMS: "Be **kind**, and keep customer data out of open channels.",
    ...(smtpUrl && { APIARY_WORKFLOW_SMTP_URL: smtpUrl, APIARY_WORKFLOW_SMTP_FROM: "apiary@example.com" }),
  });
  process.env.CLUSTER_DATA = data;
  return stop;
}
