import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const repositoryRoot = join(import.meta.dirname, "../../..");

/** Relay settings are dropped, so that sample data never reaches the user's own database or bucket. */
export const inherited = Object.entries(process.env).filter(
  ([name]) => name === "APIARY_GATEWAY_STATIC_DIR" || !/^(APIARY_|DATABASE_URL)/.test(name),
);

/** Runs a relay on a temporary data directory, and waits until its output matches ready. */
export async function startServer(program: string, args: string[], ready: RegExp, env = {}) {
  const parent = mkdtempSync(join(tmpdir(), "apiary-"));
  chmodSync(parent, 0o755); // when started by root, Postgres runs as another user
  const data = join(parent, "data");
  const child = spawn(program, [...args, "--data", data], {
    cwd: repositoryRoot,
    env: { ...Object.fromEntries(inherited), ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const exited = once(child, "exit").finally(() => rmSync(parent, { recursive: true, force: true }));
  const match = await new Promise<string>((resolve, reject) => {
    let output = "";
    child.stdout.on("data", (chunk) => {
      output += chunk;
      const found = output.match(ready);
      if (found) resolve(found[0]);
    });
    exited.then(() => reject(new Error(`${program} exited before it was ready`)), reject);
  });
  const stop = async () => {
    child.kill("SIGINT");
    await exited;
  };
  return { data, match, stop, exited };
}
