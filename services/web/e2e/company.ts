// Company sign-in in tests: two providers, and the command line.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { expect, type Page, test } from "@playwright/test";
import Provider from "oidc-provider";
import { repositoryRoot } from "../demo/server";
import { check } from "./check";
import { freePort, psql, replica, run } from "./cluster";
import { button, field } from "./fixtures";

const picture = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==",
  "base64",
);

/**
 * Starts an independent OpenID Connect provider, at which any name and password sign in. A pairwise provider
 * announces that its subjects differ between clients.
 */
export async function startProvider(origin: string, { pairwise = false } = {}) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: "apiary",
        client_secret: "client secret",
        redirect_uris: [`${origin}/api/sign-in/callback`],
        grant_types: ["authorization_code", "refresh_token"],
      },
    ],
    claims: { profile: ["name", "picture"], email: ["email", "email_verified"] },
    ...(pairwise && { subjectTypes: ["pairwise"], pairwiseIdentifier: (_, account) => account }),
    pkce: { required: () => true },
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({
        sub,
        name: `${sub} Lovelace`,
        picture: `${issuer}/picture`,
        email: `${sub}@example.com`,
        email_verified: true,
      }),
    }),
  });
  const serve = provider.callback();
  server.on("request", (request, response) =>
    request.url === "/picture" ? response.end(picture) : serve(request, response),
  );
  return { issuer, stop: () => server.close().closeAllConnections() };
}

export async function signInAs(page: Page, name: string) {
  await page.context().route(/fonts\.googleapis/, (route) => route.abort()); // the provider's page imports a font
  await button(page, "Sign in with your company account").click();
  await approveAs(page, name);
}

export async function approveAs(page: Page, name: string) {
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await button(page, "Sign-in").click();
  await button(page, "Continue").click();
}

/** Returns the CLI of a machine that has no browser. */
export function commandLine(origin: string, keyFile: string) {
  const flags = ["--relay", origin, "--connect", `127.0.0.1:${new URL(origin).port}`, "--key", keyFile];
  return {
    run: (...args: string[]) => run("bin/apiary", ...args, ...flags),
    async login(page: Page, approve = () => button(page, "Approve").click()) {
      const args = ["login", "--no-browser", "--name", "terminal", ...flags];
      const child = spawn("bin/apiary", args, { cwd: repositoryRoot });
      const exited = once(child, "exit");
      const lines = createInterface(child.stderr)[Symbol.asyncIterator]();
      const lastWord = async () => String((await lines.next()).value).replace(/.* /, "");
      await page.goto(await lastWord());
      await field(page, "Code").fill(await lastWord());
      await button(page, "Continue").click();
      await check(page, "approve-device", "It calls itself");
      await approve();
      expect(await exited).toEqual([0, null]);
    },
  };
}

/** Starts Dex, at which Ada and Grace have accounts. It never sends auth_time. */
export async function startDex(origin: string) {
  const address = `127.0.0.1:${await freePort()}`;
  const issuer = `http://${address}`;
  const hash = "$2b$10$2KaoWum9TetD4c7SRAltHeOp79TGqcIYIr4XYFgss57xBkgy23cr2"; // of "end-to-end"
  const config = {
    issuer,
    storage: { type: "memory" },
    web: { http: address },
    oauth2: { skipApprovalScreen: true },
    staticClients: [
      {
        id: "apiary",
        name: "Apiary",
        secret: "client secret",
        redirectURIs: [`${origin}/api/sign-in/callback`],
      },
    ],
    enablePasswordDB: true,
    staticPasswords: ["Ada", "Grace"].map((username) => {
      const userID = username.toLowerCase();
      return { email: `${userID}@example.com`, hash, username, userID };
    }),
  };
  const file = test.info().outputPath(`dex-${address.split(":")[1]}.json`);
  writeFileSync(file, JSON.stringify(config));
  const dex = spawn(".bin/dex", ["serve", file], { cwd: repositoryRoot, stdio: "ignore" });
  process.once("exit", () => dex.kill());
  await expect(async () => expect((await fetch(`${issuer}/keys`)).ok).toBe(true)).toPass({ timeout: 60_000 });
  return { issuer, stop: () => void dex.kill() };
}

export async function approveAtDex(page: Page, name: string) {
  await page.locator("[name=login]").fill(`${name.toLowerCase()}@example.com`);
  await page.locator("[name=password]").fill("end-to-end");
  await button(page, "Login").click();
}

/** Declares a community that requires sign-in at the issuer, and that Ada owns. */
export function declareCommunity(origin: string, issuer: string, ...flags: string[]) {
  const signIn = {
    issuer,
    clientId: "apiary",
    clientSecretFile: "secret",
    ownerEmails: ["ada@example.com"],
    domains: ["example.com"],
    required: true,
  };
  const file = test.info().outputPath("communities.yaml");
  writeFileSync(test.info().outputPath("secret"), "client secret\n");
  writeFileSync(
    file,
    JSON.stringify({ communities: [{ host: new URL(origin).hostname, name: "Acme", signIn }] }),
  );
  run("bin/apiary", "community", "apply", file, ...flags, "--ingest", replica("ingest").address);
}

/** Makes the sessions of a community three days old. */
export function ageSessions(origin: string) {
  psql(`UPDATE ingest.credentials SET created_at = created_at - interval '3 days' WHERE community_id =
    (SELECT community_id FROM ingest.community_hosts WHERE host = '${new URL(origin).hostname}')`);
}

/** Presses a button that opens the provider's tab, and waits until approve has made that tab close. */
export async function signInAgain(page: Page, approve: (tab: Page) => Promise<void>, name = "Sign in again") {
  const [tab] = await Promise.all([page.context().waitForEvent("page"), button(page, name).press("Enter")]);
  await approve(tab);
  await expect.poll(() => tab.isClosed()).toBe(true);
}
