// A screen shows what the relay has, and gives the real cause.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect } from "@playwright/test";
import { nsecEncode } from "nostr-tools/nip19";
import { push } from "../demo/repository";
import { Kind, now } from "../src/relay/events";
import type { Bot } from "../src/relay/schema";
import { check } from "./check";
import { operatorSecret } from "./cluster";
import {
  button,
  chooseFromMenu,
  field,
  link,
  message,
  openAs,
  phone,
  say,
  submitDialog,
  test,
} from "./fixtures";
import { converse, general, region, withSam } from "./team";

const deploy = `
name: Deploy
trigger: {on: command, command: deploy, arguments: [{name: version}]}
steps: [{id: gate, action: request_approval, from: any, message: "Deploy {{trigger.version}}?"}]`;

test("an approval shows its values exactly, and ends when its owner disables the workflow", async ({
  owner,
  newPage,
}) => {
  const sam = await withSam(owner);
  const d = randomUUID();
  const typo = deploy.replace("trigger.version", "trigger.verson");
  await expect
    .soft(sam.publish(Kind.Workflow, { ...general, d }, typo, now() - 9))
    .rejects.toThrow("never sets");
  await sam.publish(Kind.Workflow, { ...general, d }, deploy, now() - 5);
  const page = await openAs(await newPage(), owner, "/channels/general");
  await say(page, "/deploy fix/__init__[](-debug)");
  const card = message(page, "Approval needed");
  await expect(card).toContainText("Deploy fix/__init__[](-debug)?");
  await check(page, "approval-text", "Approval needed");

  const other = await openAs(await newPage(), sam, `/workflows/${d}/runs`);
  await expect(region(other, "Run")).toContainText("Deploy fix/__init__[](-debug)?");
  await button(other, "Disable").click();
  await check(other, "workflow-disable", "unfinished runs will be canceled");
  await submitDialog(other, "Disable workflow");
  await expect(message(page, "Canceled")).toBeVisible();
});

test("a workflow's page follows a save, and says that its bot was deleted", async ({ owner, newPage }) => {
  await withSam(owner);
  const d = randomUUID();
  await owner.publish(Kind.Workflow, { ...general, d }, deploy, now() - 9);
  const page = await openAs(await newPage(), owner, `/workflows/${d}/runs`);
  await expect(page.getByText("No runs yet")).toBeVisible();
  const revision = await owner.publish(
    Kind.Workflow,
    { ...general, d },
    deploy.replace("Deploy", "Ship"),
    now() - 5,
  );
  await expect(page.getByRole("heading", { name: "Ship" })).toBeVisible();
  const bot = await owner.post<Bot>("/api/bots", { name: "Robot" });
  await owner.put(`/workflows/${d}/bot`, { bot: bot.pubkey, revision });
  await owner.delete(`/api/bots/${bot.pubkey}`);
  await page.reload();
  await check(page, "workflow-bot-deleted", "Its bot was deleted");
});

test("a step that waits for its next attempt says why and until when", async ({ owner, newPage }) => {
  await withSam(owner);
  await owner.patch("/api/settings", { outgoing_webhooks: true });
  const d = randomUUID();
  const server = createServer((socket) => socket.once("data", () => socket.end())).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const step = `{id: a, action: call_webhook, url: "http://127.0.0.1:${port}", retry: {backoff: 1h}}`;
  await owner.publish(
    Kind.Workflow,
    { ...general, d },
    `name: Call\ntrigger: {on: manual}\nsteps: [${step}]`,
  );
  await owner.publish(Kind.TriggerWorkflow, { d });
  const page = await openAs(await newPage(), owner, `/workflows/${d}/runs`);
  await check(page, "run-backoff", "1 attempt · Next attempt:");
  await expect(region(page, "Run")).toContainText(
    "The request to the server failed: it closed the connection",
  );
  server.close();
});

test("a notification level follows another device", async ({ owner, newPage }) => {
  await withSam(owner);
  const laptop = await openAs(await newPage(), owner, "/channels/general");
  const desktop = await openAs(await newPage(), owner, "/channels/general");
  for (const page of [laptop, desktop])
    await chooseFromMenu(button(page, "Channel menu"), "Notification level");
  await laptop.getByRole("radio", { name: "All messages" }).check();
  await submitDialog(laptop, "Save");
  await expect(desktop.getByRole("radio", { name: "All messages" })).toBeChecked();
});

test("the end of a pause follows another device", async ({ owner, newPage }) => {
  await withSam(owner);
  await owner.post("/api/notifications/preferences", { paused_until: now() + 3600 });
  const laptop = await openAs(await newPage(), owner, "/channels/general");
  const desktop = await openAs(await newPage(), owner, "/channels/general");
  await expect(button(desktop, "Resume notifications")).toBeVisible();
  await button(laptop, "Resume notifications").click();
  await expect(button(desktop, "Resume notifications")).toBeHidden();
});

test("a banned person sees when the ban ends, and a bot returns without a role", async ({
  owner,
  newPage,
}) => {
  const sam = await withSam(owner);
  const bot = await owner.post<Bot>("/api/bots", { name: "Robot" });
  const expiration = String(now() + 7 * 86_400);
  await owner.publish(Kind.Ban, { p: bot.pubkey, expiration });
  const admin = await openAs(await newPage(), owner, "/admin/members");
  await admin.getByText("Deactivated", { exact: true }).click();
  await button(admin, "Reactivate Robot").click();
  await submitDialog(admin, "Reactivate");
  await expect(admin.getByText("Robot was reactivated.")).toBeVisible();

  const page = await openAs(await newPage(), sam, "/channels/general");
  await expect(page.getByRole("heading", { name: "general" })).toBeVisible();
  await owner.publish(Kind.Ban, { p: sam.pubkey, expiration });
  await check(page, "banned-until", "You are banned from this community until");
});

test("the operator's sign-in closes its dialog", async ({ operator, newPage }) => {
  const page = await newPage();
  await page.goto(operator.origin);
  await button(page, "Key or remote signer").click();
  await page.getByLabel("Secret key or bunker URL").fill(nsecEncode(operatorSecret));
  await button(page, "Sign in").click();
  await expect(page.getByRole("heading", { name: "Services" })).toBeVisible();
  await expect(page.getByRole("dialog")).toBeHidden();
});

test("the first call still rings after the second is declined", async ({ owner, newPage }) => {
  const callers = [await withSam(owner), await owner.addMember("Kim")];
  const page = await openAs(await newPage(), owner, "/channels/general");
  for (const caller of callers) {
    const h = await converse(caller, owner);
    const other = await newPage();
    await other.addInitScript(() => {
      navigator.mediaDevices.getUserMedia = async () =>
        new AudioContext().createMediaStreamDestination().stream;
    });
    await openAs(other, caller, `/channels/${h}`);
    await button(other, "Start huddle").click();
  }
  await check(page, "two-calls", "Kim is calling");
  await button(region(page, "Incoming call").filter({ hasText: "Kim" }), "Decline").click();
  await expect(region(page, "Incoming call")).toHaveText([/Sam is calling/]);
});

test("Enter picks the only person who matches", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await openAs(await newPage(), owner, "/channels/general");
  await button(page, "New direct message").click();
  await page.keyboard.type("Sa");
  await expect(page.getByRole("option")).toHaveCount(1);
  await check(page, "people-field", "People");
  await page.keyboard.press("Enter");
  await expect(page.locator(".mantine-Pill-root")).toHaveText("Sam");
  await page.keyboard.press("Enter");
  await expect(page.getByPlaceholder("Message Sam")).toBeVisible();
});

test("the next unread channel is not a muted one", async ({ owner, newPage }) => {
  const sam = await withSam(owner, ["a", "b", "c"]);
  await owner.post("/api/notifications/preferences", { channels: { b: "none" } });
  for (const h of ["b", "c"]) await sam.publish(Kind.Chat, { h }, "news");
  const page = await openAs(await newPage(), owner, "/channels/a");
  await expect(page.locator(".nav-item[data-quiet=true]", { hasText: /^b$/ })).toBeVisible();
  await expect(page.locator(".nav-item:has(.unread)")).toHaveCount(1);
  await page.keyboard.press("Alt+Shift+ArrowDown");
  await expect(page).toHaveURL(/channels\/c/);
});

test("a search without results does not deny that its author exists", async ({ owner, newPage }) => {
  await withSam(owner);
  const dan = await owner.addMember("Dan Okafor");
  await dan.publish(Kind.Chat, general, "goodbye");
  await owner.publish(Kind.Ban, { p: dan.pubkey });
  await expect.poll(() => owner.post("/search", { query: "from:Dan goodbye" })).toMatchObject({ hits: [{}] });
  const page = await openAs(await newPage(), owner, "/search");
  await field(page, "Search messages").or(page.getByRole("searchbox")).fill("from:Dan from:Nobody nonsense");
  await expect(page.getByText("No current member is named")).toContainText("Nobody");
});

test("a commit that a force push dropped is recovered", async ({ owner, newPage }) => {
  await withSam(owner);
  await owner.publish(Kind.GitRepository, { d: "site", "buzz-channel": general.h });
  const path = `/git/${owner.pubkey}/site`;
  const commit = (message: string) => [{ branch: "main", author: "Ann", message, files: { a: message } }];
  push(owner, path, commit("First draft"), ["main"]);
  push(owner, path, commit("Rewrite"), ["+main"]);
  const page = await openAs(await newPage(), owner);
  await page.goto(owner.origin + path);
  await link(page, "Commits").click();
  await link(page, "Dropped commits").click();
  await check(page, "dropped-commits", "Dropped from main");
  await button(page, "Recover").click();
  await submitDialog(page, "Create branch", { "New branch": "rescued" });
  await expect(link(page, "First draft")).toBeVisible();
});

test("on a phone, the inbox opens at its top, below buttons that fit a finger", async ({
  owner,
  newPage,
}) => {
  const channels = [..."abcdef"];
  const sam = await withSam(owner, channels);
  for (const h of channels) await sam.publish(Kind.Chat, { h, p: owner.pubkey }, "@Maya look");
  const page = await newPage(phone);
  await page.addInitScript(() => Object.defineProperty(Notification, "permission", { value: "default" }));
  await openAs(page, owner, "/inbox");
  await expect(button(page, "Notify me")).toBeVisible();
  await check(page, "phone-inbox", "look");
  expect.soft(await page.locator(".page-body").evaluate((body) => body.scrollTop)).toBe(0);
  await page.goto(`${owner.origin}/#/channels/a`);
  await check(page, "phone-header", "look");
  expect((await button(page, "Channel menu").boundingBox())?.width).toBeGreaterThanOrEqual(44);
});
