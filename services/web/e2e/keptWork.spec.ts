// What a person has done is never dropped, also on a slow link and while someone else works on the same thing.

import { setTimeout as delay } from "node:timers/promises";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { type Event, Kind, now } from "../src/relay/events";
import { check } from "./check";
import { act, button, field, message, openAs, say, test } from "./fixtures";
import { holdFrames } from "./held";
import { general, withSam } from "./team";

const roundTripMs = 300;

/** Opens the app on a link with a long round trip. */
async function openSlowly(newPage: (options: object) => Promise<Page>, user: Client, path: string) {
  const page = await newPage({ serviceWorkers: "block" }); // Playwright cannot route a worker's requests
  await page.route(/\/(api\/|query|media)/, async (route) => {
    await delay(roundTripMs);
    await route.continue();
  });
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    client.onMessage((frame) => setTimeout(() => server.send(frame), roundTripMs / 2));
    server.onMessage((frame) => setTimeout(() => client.send(frame), roundTripMs / 2));
  });
  return openAs(page, user, path);
}

const newest = async (user: Client, kind: number) =>
  (await user.post<Event[]>("/query", [{ kinds: [kind], "#h": [general.h], limit: 1 }]))[0]?.content;

const task = (page: Page, name: string) => page.getByRole("checkbox", { name, exact: true });

test("a file that is attached offline arrives with its message", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const reader = await openSlowly(newPage, sam, "/channels/general");
  const page = await openSlowly(newPage, owner, "/channels/general");
  await say(reader, "send it");
  await expect(message(page, "send it")).toBeVisible();
  await page.context().setOffline(true);
  await page.route(/\/media\?/, (route) => route.abort(), { times: 1 }); // a routed request ignores setOffline
  const file = { name: "plan.bin", mimeType: "", buffer: Buffer.of(0, 1, 2) };
  await page.locator("input[type=file]").setInputFiles(file);
  await check(page, "upload-offline", "Waiting for the connection");
  await say(page, "the plan");
  await page.context().setOffline(false);
  await expect(message(reader, "the plan")).toContainText("plan.bin");
});

test("two people's quick ticks are all kept, also through a network cut", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const names = [..."abcdefghijklm"];
  const list = (mark: string) => names.map((name) => `- [${mark}] ${name}`).join("\n");
  await owner.publish(Kind.Canvas, general, list(" "));
  const maya = await openSlowly(newPage, owner, "/canvas/general");
  const other = await openSlowly(newPage, sam, "/canvas/general");
  for (const page of [maya, other]) await expect(task(page, "a")).toBeVisible();
  const tick = async (page: Page, own: string) => {
    for (const name of own) await task(page, name).click();
  };
  await Promise.all([tick(maya, "acegik"), tick(other, "bdfhjl")]);
  for (const page of [maya, other])
    await expect(page.getByRole("checkbox", { checked: true })).toHaveCount(12);

  await maya.context().setOffline(true);
  await tick(maya, "m");
  await check(maya, "canvas-saving", "Saving…");
  await owner.publish(Kind.Canvas, general, `Today\n\n${await newest(owner, Kind.Canvas)}`, now() + 30);
  await maya.context().setOffline(false);
  await expect.poll(() => newest(owner, Kind.Canvas)).toBe(`Today\n\n${list("x")}`);
  await expect(maya.getByText("Saving…")).toBeHidden();
});

test("a new line merges with a tick of the task above it", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  await owner.publish(Kind.Canvas, general, "- [ ] pack\n- [ ] ship");
  const maya = await openSlowly(newPage, owner, "/canvas/general");
  const other = await openSlowly(newPage, sam, "/canvas/general");
  await button(maya, "Edit canvas").click();
  await field(maya, "Canvas").fill("- [ ] pack\n- [ ] ship\n- [ ] bill");
  await task(other, "ship").click();
  await expect(maya.getByText("saved the version below")).toBeVisible();
  await button(maya, "Save").click();
  await expect.poll(() => newest(owner, Kind.Canvas)).toBe("- [ ] pack\n- [x] ship\n- [ ] bill");
});

test("an edit notices the edit from another device", async ({ owner, newPage }) => {
  await withSam(owner);
  const e = await owner.publish(Kind.Chat, general, "Plan\nMonday");
  const page = await openSlowly(newPage, owner, "/channels/general");
  const editor = field(page, "Edit message");
  await act(message(page, "Plan"), "Edit");
  await editor.fill("Final plan\nMonday");
  await owner.publish(Kind.MessageEdit, { ...general, e }, "Plan\nFriday", now() + 1);
  await button(page, "Save").click();
  await expect(editor).toHaveValue("Final plan\nFriday");
  await check(page, "edit-merged", "edited elsewhere");

  await owner.publish(Kind.MessageEdit, { ...general, e }, "Old plan\nFriday", now() + 2);
  await button(page, "Save").click();
  await page.getByRole("radio", { name: "Your version" }).check();
  await button(page, "Continue").click();
  await button(page, "Save").click();
  await expect(editor).toBeHidden();
  expect(await newest(owner, Kind.MessageEdit)).toBe("Final plan\nFriday");
});

test("an edit notices one that overtakes it on its way to the relay", async ({ owner, newPage }) => {
  await withSam(owner);
  const e = await owner.publish(Kind.Chat, general, "Plan\nMonday");
  const page = await newPage();
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    client.onMessage(async (frame) => {
      if (String(frame).includes(JSON.stringify("Final plan\nMonday")))
        await owner.publish(Kind.MessageEdit, { ...general, e }, "Plan\nFriday", now() + 1);
      server.send(frame);
    });
  });
  await openAs(page, owner, "/channels/general");
  const editor = field(page, "Edit message");
  await act(message(page, "Plan"), "Edit");
  await editor.fill("Final plan\nMonday");
  await button(page, "Save").click();
  await expect(editor).toHaveValue("Final plan\nFriday");
  await button(page, "Save").click();
  await expect(editor).toBeHidden();
  expect(await newest(owner, Kind.MessageEdit)).toBe("Final plan\nFriday");
});

test("no key discards a half-filled form", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await openSlowly(newPage, owner, "/channels/general");
  await button(page, "New channel").click();
  await field(page, "Name").fill("launch");
  const question = page.getByRole("dialog", { name: "Discard your changes?" });
  const press = (key: string) => () => page.keyboard.press(key);
  for (const leave of [press("Escape"), press("ControlOrMeta+k"), () => page.goBack(), () => page.goBack()]) {
    await leave();
    await expect(question).toBeVisible();
    await page.keyboard.press("Escape");
    await expect(field(page, "Name")).toHaveValue("launch");
  }
  await page.keyboard.press("ControlOrMeta+k");
  await check(page, "discard-form", "Discard your changes?");
  await button(question, "Discard").click();
  await expect(page.getByRole("combobox", { name: "Channel or person" })).toBeFocused();
});

test("the question about a form ends when the relay has saved the form", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await newPage();
  const release = await holdFrames(page, "launch");
  await openAs(page, owner, "/channels/general");
  await button(page, "New channel").click();
  await field(page, "Name").fill("launch");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Escape");
  await expect(page.getByText("They have not been saved.")).toBeVisible();
  release();
  await expect(page.getByRole("dialog")).toBeHidden();
  await expect(page.getByPlaceholder("Message #launch")).toBeVisible();
});

test("Escape asks before it drops a file that an edit has added", async ({ owner, newPage }) => {
  await withSam(owner);
  await owner.publish(Kind.Chat, general, "Plan");
  const page = await openSlowly(newPage, owner, "/channels/general");
  await act(message(page, "Plan"), "Edit");
  const file = { name: "plan.bin", mimeType: "", buffer: Buffer.of(0, 1, 2) };
  await page.getByRole("article").locator("input[type=file]").setInputFiles(file);
  await expect(button(page, "Remove plan.bin")).toBeVisible();
  await field(page, "Edit message").press("Escape");
  await button(page, "Go back").click();
  await expect(button(page, "Remove plan.bin")).toBeVisible();
});

test("a secret that is shown once stays until it is copied", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await openSlowly(newPage, owner, "/admin/members");
  await button(page, "Invite people").click();
  await button(page, "Create link").click();
  const link = await field(page, "Invite link").inputValue();
  await page.locator(".mantine-Modal-overlay").click({ position: { x: 5, y: 5 } });
  await expect(field(page, "Invite link")).toBeVisible();
  await page.keyboard.press("Escape");
  await check(page, "discard-secret", "Close without copying?");
  await page.keyboard.press("Escape");
  await expect(field(page, "Invite link")).toHaveValue(link);
  await button(page, "Copy").click();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("dialog")).toBeHidden();
});
