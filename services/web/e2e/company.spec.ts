import { existsSync } from "node:fs";
import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { approveAs, commandLine, declareCommunity, signInAs, startProvider } from "./company";
import {
  act,
  button,
  composer,
  field,
  link,
  message,
  openAdmin,
  openAs,
  openScreen,
  originOf,
  say,
  submitDialog,
  test,
} from "./fixtures";

test("without a provider, the command line signs in as the browser's user @tour", async ({
  owner,
  newPage,
}, info) => {
  const cli = commandLine(owner.origin, info.outputPath("cli.key"));
  await cli.login(await openAs(await newPage(), owner));
  expect(cli.run("client", "whoami")).toContain(owner.pubkey);
});

test("a declared owner signs in, and sees what is declared @tour", async ({ newPage }, info) => {
  const origin = originOf(`declared-${Date.now()}`);
  const provider = await startProvider(origin);
  const source = "the values of the Helm release apiary/apiary";
  declareCommunity(origin, provider.issuer, "--source", source);

  const page = await newPage();
  await page.goto(origin);
  await signInAs(page, "Ada");
  await openAdmin(page, "Settings");
  const details = page.getByRole("region", { name: "Community" });
  await expect(details).toContainText(`Declared The relay's operator can change this in ${source}.`);
  await expect(details.getByRole("textbox", { name: "Name" })).toBeDisabled();
  await expect(page.getByLabel("Who can use the community")).toBeDisabled();
  await expect(page.getByLabel("Members' agents")).toBeEnabled(); // only for an owner
  await field(details, "Description").fill("Not declared");
  await button(page, "Save").click();
  await expect(page.getByText("Settings saved.")).toBeVisible();
  await page.screenshot({ path: info.outputPath("settings.png") });

  await openAdmin(page, "Company sign-in");
  await expect(page.getByRole("row", { name: "Owner addresses" })).toContainText("ada@example.com");
  await expect(button(page, "Test sign-in")).toBeEnabled();
  await expect(button(page, "Disconnect provider")).toBeHidden();
  await check(page, "declared-sign-in", source);
  await page.screenshot({ path: info.outputPath("sign-in.png") });
  provider.stop();
});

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
  await expect(admin.getByRole("alert")).toContainText("Enter member groups or email domains");
  await admin.getByRole("combobox", { name: "Email domains" }).fill("example.com");
  await admin.keyboard.press("Enter");
  await button(admin, "Connect provider").click();
  await check(admin, "require-sign-in", "1 person has not linked a company account");
  await submitDialog(admin, "Save anyway");
  await expect(admin.getByText("Settings saved.")).toBeVisible();

  await test.step("the owner tests the settings", async () => {
    await button(admin, "Test sign-in").click();
    const tab = await newPage();
    await tab.route(/fonts\.googleapis/, (route) => route.abort());
    await tab.goto((await link(admin, "Sign in at the provider").getAttribute("href")) ?? "");
    await approveAs(tab, "Tess");
    const text = await tab.getByText("This is a test").textContent();
    await field(admin, "Confirmation code").fill(text?.match(/\w{4}-\w{4}-\w{4}/)?.[0] ?? "");
    await button(admin, "Show result").click();
    const result = admin.getByRole("dialog", { name: "Test result" });
    await expect(result).toContainText(/role member. Its access renews.*Tess Lovelace/s);
    await admin.screenshot({ path: info.outputPath("test.png") });
  });

  const page = await newPage();
  await page.goto(`${owner.origin}/#/channels/general`);
  await expect(button(page, "Sign in with your company account")).toBeVisible();
  await page.screenshot({ path: info.outputPath("welcome.png") });
  await signInAs(page, "Ada");
  await button(page, "No, I am new here").click(); // Grace has not linked her key
  await button(page, "Continue").click();
  await say(page, "first");
  await expect(message(page, "first")).toContainText("Ada Lovelace");
  await expect(message(page, "first").locator("img")).toBeVisible();
  const session = () => page.evaluate(() => JSON.parse(localStorage.session).state.pubkey);
  const pubkey = await session();

  await test.step("the command line signs in as the same person, until it is revoked", async () => {
    const cli = commandLine(owner.origin, info.outputPath("cli.key"));
    await cli.login(page);
    expect(cli.run("client", "whoami")).toContain(pubkey);
    cli.run("client", "send", "general", "from the terminal");
    cli.run("client", "channel", "create", "alerts");
    for (const name of ["Mine", "Doubtful"]) cli.run("webhook", "create", name, "--channel", "alerts");
    const made = cli.run("client", "token", "made").match(/^webhook +(\S+)/m)?.[1] ?? "";
    expect(cli.run("client", "token", "made", "--json")).toContain(`"id":"${made}"`);
    expect(JSON.parse(cli.run("client", "token", "keep", "webhook", made, "--json")).id).toBe(made);
    await page.goto(`${owner.origin}/#/channels/general`);
    await expect(message(page, "from the terminal")).toBeVisible();
    expect(existsSync(info.outputPath("cli.key"))).toBe(false);
    // The relay encrypts and signs for both.
    cli.run("client", "status", "set", "Computing", "--emoji", "🧮");
    await expect(message(page, "first").getByRole("img", { name: "Status: Computing" })).toBeVisible();
    await act(message(page, "first"), "Save for later");
    await expect(page.getByText("Saved for later.")).toBeVisible();
    const { target } = JSON.parse(cli.run("client", "saved", "list", "--json"));
    cli.run("client", "saved", "add", target, "--note", "Read it again");
    await openScreen(page, "Saved");
    await expect(message(page, "Read it again")).toContainText("first");
    await page.getByTitle("Account").click();
    await page.getByRole("menuitem", { name: "Sessions" }).click();
    await check(page, "sessions", "This browser");
    await button(page.getByRole("row").filter({ hasText: "terminal" }), "Revoke").click();
    await page.getByLabel("Webhook Mine in #alerts").check();
    await submitDialog(page, "Revoke");
    const row = (name: string) => page.getByRole("row").filter({ hasText: name });
    await expect(row("Doubtful")).toContainText("Suspended");
    await expect(row("Webhook Mine")).toContainText("Active");
    await button(row("Doubtful"), "Keep").click();
    await expect(row("Doubtful")).toContainText("Active");
    expect(() => cli.run("client", "history", "general")).toThrow(/run apiary login/);
  });

  await test.step("the browser has no key", async () => {
    const saved = await page.evaluate(() => JSON.parse(localStorage.session).state);
    expect(saved.credentials).toEqual({ type: "session", secret: expect.stringMatching(/^apiary_/) });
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

  await test.step("a revoked browser must sign in again", async () => {
    await owner.delete(`/api/tokens?issuer=${pubkey}`);
    await expect(page.getByText("Your session has ended.")).toBeVisible();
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
