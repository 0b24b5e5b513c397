import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, type Page } from "@playwright/test";
import Provider from "oidc-provider";
import { Kind } from "../src/relay/events";
import { button, composer, field, message, openAdmin, openAs, say, test } from "./fixtures";

const picture = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==",
  "base64",
);

/** Starts an independent OpenID Connect provider, at which any name and password sign in. */
async function startProvider(origin: string) {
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

async function signInAs(page: Page, name: string) {
  await page.route(/fonts\.googleapis/, (route) => route.abort()); // the provider's page imports a font
  await button(page, "Sign in with your company account").click();
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await button(page, "Sign-in").click();
  await button(page, "Continue").click();
}

test("a company account is the same person in a new browser", async ({ owner, newPage }, info) => {
  const provider = await startProvider(owner.origin);
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
  const early = await owner.addMember("Grace");
  const admin = await openAs(await newPage(), owner);
  await openAdmin(admin, "Company sign-in");
  await field(admin, "Issuer URL").fill(provider.issuer);
  await field(admin, "Client ID").fill("apiary");
  await admin.getByLabel("Client secret").fill("client secret");
  await admin.getByLabel("Ask for consent").check();
  await admin.getByLabel("Require company sign-in").check();
  await button(admin, "Connect provider").click();
  await expect(admin.getByText("Settings saved.")).toBeVisible();

  const page = await newPage();
  await page.goto(`${owner.origin}/#/channels/general`);
  await expect(button(page, "Sign in with your company account")).toBeVisible();
  await page.screenshot({ path: info.outputPath("welcome.png") });
  await signInAs(page, "Ada");
  await say(page, "first");
  await expect(message(page, "first")).toContainText("Ada Lovelace");
  await expect(message(page, "first").locator("img")).toBeVisible();
  const session = () => page.evaluate(() => JSON.parse(localStorage.session).state.pubkey);
  const pubkey = await session();

  await test.step("the key is never shown", async () => {
    await page.getByTitle("Account").click();
    await expect(page.getByRole("menuitem", { name: "Back up key" })).toBeHidden();
    await page.getByRole("menuitem", { name: "Sign out" }).click();
    await expect(page.getByRole("dialog")).toContainText("will be erased");
    expect(await page.content()).not.toContain("nsec1");
  });

  await test.step("clear all site data and sign in again", async () => {
    await page.goto("about:blank");
    await page.context().clearCookies();
    const devtools = await page.context().newCDPSession(page);
    await devtools.send("Storage.clearDataForOrigin", { origin: owner.origin, storageTypes: "all" });
    await page.goto(`${owner.origin}/#/channels/general`);
    await signInAs(page, "Ada");
    await expect(composer(page)).toBeVisible();
    expect(await session()).toBe(pubkey);
  });

  await test.step("a member from before links their key", async () => {
    const member = await openAs(await newPage(), early);
    await expect(member.getByRole("heading", { name: "Sign in to continue" })).toBeVisible();
    await signInAs(member, "Grace");
    await expect(member.getByTitle("Account")).toContainText("Grace");
    await admin.reload();
    await expect(admin.getByRole("row").filter({ hasText: "grace@example.com" })).toContainText(
      /Self-held.*Active/,
    );
    await admin.getByText("grace@example.com").scrollIntoViewIfNeeded();
    await admin.screenshot({ path: info.outputPath("admin.png") });
  });

  await test.step("the answer to someone else's sign-in is refused", async () => {
    const victim = await newPage();
    await victim.goto(`${owner.origin}/api/sign-in/callback?code=stolen&state=0.theirs`);
    await expect(victim.getByText("This sign-in was not started in this browser.")).toBeVisible();
  });
  provider.stop();
});
