import { expect, type Page } from "@playwright/test";
import { decode } from "nostr-tools/nip19";
import { Client } from "../demo/client";
import { type Event, Kind } from "../src/relay/events";
import type { TokenList } from "../src/relay/schema";
import { check } from "./check";
import { psql } from "./cluster";
import {
  abandonDialog,
  button,
  chooseFromMenu,
  composer,
  field,
  message,
  openAs,
  say,
  submitDialog,
  test,
} from "./fixtures";
import { general, withSam } from "./team";

const sessionsOf = async (user: Client) =>
  (await user.get<TokenList>("/api/tokens")).tokens.map(({ id }) => id);

const expectOnline = (page: Page) => expect(page.getByTitle("Account")).toContainText("Online");

test("a revoked browser stops until its user signs in, and keeps its key", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  await owner.publish(Kind.Chat, general, "the plan");
  const lost = await openAs(await newPage(), sam, "/channels/general");
  await expect(message(lost, "the plan")).toBeVisible();
  await expectOnline(lost);
  const page = await openAs(await newPage(), sam, "/sessions");
  await button(page, "Revoke").click();
  await check(page, "revoke-own-key", "Only replacing the key stops a thief.");
  await submitDialog(page, "Revoke");

  await check(lost, "stopped", "Your key is still here.");
  await expect(lost.getByText("the plan")).toBeHidden();
  await lost.reload();
  await expect(button(lost, "Sign in again")).toBeVisible();
  expect(await sessionsOf(sam)).toHaveLength(1);
  await button(lost, "Sign in again").click();
  await say(lost, "I am back");
  await expect(message(lost, "I am back")).toBeVisible();
  expect(await sessionsOf(sam)).toHaveLength(2);
});

test("a browser in use replaces its session before that expires, in all its tabs", async ({
  owner,
  newPage,
}) => {
  const sam = await withSam(owner);
  const page = await openAs(await newPage(), sam, "/channels/general");
  await expectOnline(page);
  const [first] = await sessionsOf(sam);
  await page.evaluate(() => localStorage.setItem("renew-session-at", "0"));
  const tab = await openAs(await page.context().newPage(), sam, "/channels/general");
  await expect.poll(() => sessionsOf(sam)).not.toContain(first);
  await expect(composer(page)).toBeVisible();
  await say(page, "still here");
  await expect(message(tab, "still here")).toBeVisible();
  expect(await sessionsOf(sam)).toHaveLength(1);
});

test("a member replaces their key, which keeps the profile", async ({ owner, newPage }) => {
  const carol = new Client(owner.origin);
  await owner.publish(Kind.RelayAddMember, { p: carol.pubkey });
  const page = await newPage();
  const [url = ""] = await carol.upload(
    "me.png",
    await page.screenshot({ clip: { x: 0, y: 0, width: 64, height: 64 } }),
  );
  const profile = {
    name: "Carol",
    about: "Design",
    timezone: "Europe/Paris",
    picture: url.slice("url ".length),
  };
  await carol.publish(Kind.Metadata, {}, JSON.stringify(profile));
  await openAs(page, carol, "/sessions");
  await button(page, "Replace my key").click();
  await check(page, "replace-own-key", "This is your new key.");
  const successor = new Client(
    owner.origin,
    decode((await field(page, "Secret key").inputValue()) as `nsec1${string}`).data,
  );
  await page.getByLabel("I have saved my key").check();
  await button(page, "Get a recovery code").click();
  await check(page, "replace-own-key-code", "The old key works until then.");

  psql(`UPDATE ingest.communities SET allow_lone_transfer = true WHERE id IN (
    SELECT community_id FROM ingest.community_members WHERE encode(pubkey, 'hex') = '${carol.pubkey}')`);
  const admin = await openAs(await newPage(), owner, "/admin/members");
  await chooseFromMenu(button(admin, "Manage Carol"), "Replace key");
  await submitDialog(admin, "Replace key", {
    "Recovery code": await field(page, "Recovery code").inputValue(),
  });
  await expect(page.getByText("You don't have access")).toBeVisible();

  // A name that was typed on the recovery screen must not replace the old one.
  const fresh = await newPage();
  await fresh.goto(owner.origin);
  await fresh.evaluate((state) => localStorage.setItem("session", JSON.stringify({ version: 0, state })), {
    pubkey: successor.pubkey,
    credentials: { type: "key", secret: Buffer.from(successor.secret).toString("hex") },
    pendingName: "carol r",
  });
  await fresh.reload();
  await expect(fresh.getByTitle("Account").locator("img")).toHaveJSProperty("naturalWidth", 64);
  await expect.poll(() => fresh.evaluate(() => localStorage.session)).not.toContain("pendingName");
  const [event] = await owner.post<Event[]>("/query", [
    { kinds: [Kind.Metadata], authors: [successor.pubkey] },
  ]);
  expect(JSON.parse(event?.content ?? "")).toEqual(profile);
});

test("a member creates an API token for one channel @tour", async ({ owner, newPage }) => {
  const sam = await withSam(owner, ["general", "random"]);
  const page = await openAs(await newPage(), sam, "/sessions");
  await button(page, "New API token").click();
  await field(page, "Name").fill("digest");
  await button(page, "Create token").click();
  await expect(page.getByRole("alert")).toContainText("Select what the token may do.");
  await page.getByLabel("Post messages").check();
  await field(page, "Channels").click();
  await page.getByRole("option", { name: "#general" }).click();
  await field(page, "Name").click();
  await check(page, "new-token", "Without any, the token works everywhere");
  await submitDialog(page, "Create token");
  const post = (token: string, channel: string) =>
    page.evaluate(
      async ({ token, channel }) => {
        const body = JSON.stringify({ channel, text: "from a script" });
        return (
          await fetch("/api/messages", {
            method: "POST",
            headers: { Authorization: `Bearer ${token}` },
            body,
          })
        ).ok;
      },
      { token, channel },
    );
  const token = await field(page, "Token").inputValue();
  expect([await post(token, "general"), await post(token, "random")]).toEqual([true, false]);
  await abandonDialog(page);
  await expect(page.getByRole("row", { name: "digest" }).first()).toContainText("Post messages");
  await check(page, "sessions-with-token", "digest");
});

test("a moderator bans a reported message's author, and deletes it too", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const spam = await sam.publish(Kind.Chat, general, "Buy my coins");
  await owner.publish(Kind.Report, { e: [spam, "spam"], p: sam.pubkey });
  const page = await openAs(await newPage(), owner, "/admin/moderation");
  await button(page, "Ban author").click();
  await page.getByLabel("Also delete the content").check();
  await check(page, "ban-author", "The ban has no end.");
  await submitDialog(page, "Confirm");
  expect(await owner.post("/query", [{ ids: [spam] }])).toEqual([]);
  await expect(sam.publish(Kind.Chat, general, "again")).rejects.toThrow("banned");
});

test("the relay's errors are worded in the user's language", async ({ owner, newPage }) => {
  const page = await openAs(await newPage({ locale: "zh-CN" }), owner, "/admin/members");
  await button(page, "邀请成员").click();
  await page.locator("[name=uses]").evaluate((input) => input.removeAttribute("max"));
  await page.locator("[name=uses]").fill("99999999999");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toHaveText(/^请检查“[^a-z]+”。$/);
});
