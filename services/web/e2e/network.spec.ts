import { expect, type Page, type Route } from "@playwright/test";
import type { Client } from "../demo/client";
import { type Event, Kind, tagValues } from "../src/relay/events";
import { check } from "./check";
import { button, link, message, openAs, say, test } from "./fixtures";

const general = { h: "general" };

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

/** Returns the channel's messages in arrival order, each as its text and the keys that it mentions. */
async function stored(user: Client) {
  const body = { channel: "general", kinds: [Kind.Chat] };
  const { messages } = await user.post<{ messages: Event[] }>("/api/history", body);
  return messages.map((event) => [event.content, ...tagValues(event, "p")]);
}

async function open(page: Page, user: Client) {
  await openAs(page, user);
  await expect(page.getByText("No messages yet")).toBeVisible();
  return page;
}

test("a mention that is sent offline reaches its person", async ({ owner, newPage }) => {
  const priya = await owner.addMember("Priya Nair");
  const page = await open(await newPage(), owner);
  await page.context().setOffline(true);
  await say(page, "@Priya Nair urgent");
  await say(page, "really");
  await expect(page.getByText("Sending…")).toHaveCount(2);
  await page.context().setOffline(false);
  await expect.poll(() => stored(owner)).toEqual([["@Priya Nair urgent", priya.pubkey], ["really"]]);
});

test("a message whose lookup hangs keeps its place, and outlives its tab", async ({ owner, newPage }) => {
  const priya = await owner.addMember("Priya Nair");
  const page = await open(await newPage(), owner);
  await page.route("**/api/users*", () => {});
  await say(page, "@Priya Nair urgent");
  await say(page, "really");
  await expect(page.locator("article .markdown")).toHaveText(["@Priya Nair urgent", "really"]);
  const next = await page.context().newPage();
  await page.close();
  await openAs(next, owner);
  await expect.poll(() => stored(owner)).toEqual([["@Priya Nair urgent", priya.pubkey], ["really"]]);
});

test("the user can send a message whose names cannot be looked up", async ({ owner, newPage }) => {
  const page = await open(await newPage(), owner);
  await page.route("**/api/users*", (route) => route.fulfill({ status: 503 }));
  await say(page, "meet @ noon");
  await button(message(page, "noon"), "Send without them").click();
  await expect.poll(() => stored(owner)).toEqual([["meet @ noon"]]);
});

test("an unsent message can be discarded, and a refusal is shown on every screen", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.CreateChannel, { h: "deal", name: "deal", private: [] });
  await owner.publish(Kind.PutUser, { h: "deal", p: sam.pubkey });
  const page = await open(await newPage({ permissions: ["clipboard-read", "clipboard-write"] }), sam);
  await link(page, "deal").click();
  await expect(page.getByPlaceholder("Message #deal")).toBeVisible();
  await expect(page.getByText("No messages yet")).toBeVisible();
  await page.context().setOffline(true);
  await say(page, "wrong channel");
  await say(page, "our last offer");
  await button(message(page, "wrong channel"), "Discard").click();
  await expect(link(page, "Inbox 1 unsent")).toBeVisible();
  await owner.publish(Kind.RemoveUser, { h: "deal", p: sam.pubkey });
  await page.context().setOffline(false);
  await check(page, "unsent-notice", "1 message has not been sent");
  await link(page, "Show").click();
  await check(page, "unsent", "To a channel that is not available");
  await expect(page.getByText("You are all caught up")).toBeHidden();
  await button(page, "Copy text").click();
  expect(await page.evaluate(() => navigator.clipboard.readText())).toBe("our last offer");

  await owner.publish(Kind.Ban, { p: sam.pubkey });
  await check(page, "unsent-without-access", "You don't have access");
  await button(message(page, "our last offer"), "Discard").click();
  await expect(message(page, "our last offer")).toBeHidden();
});

test("a message follows its upload on any screen, and a failed upload can be retried", async ({
  owner,
  newPage,
}) => {
  const page = await open(await newPage(), owner);
  const held: Route[] = [];
  await page.route(/\/media\?/, (route) => void held.push(route));
  const sendFile = async (name: string) => {
    await page.locator("input[type=file]").setInputFiles({ name, mimeType: "", buffer: Buffer.of(0, 1, 2) });
    await say(page, `see ${name}`);
    await expect.poll(() => held).toHaveLength(1);
  };
  await sendFile("rom.bin");
  await link(page, "Inbox").click();
  await check(page, "unsent-upload", "when its files are uploaded");
  await held.pop()?.abort();
  await button(page, "Retry").click();
  await expect.poll(() => held).toHaveLength(1);
  await held.pop()?.continue();
  await expect.poll(() => stored(owner)).toEqual([[expect.stringMatching(/^see rom.bin\nhttp/)]]);

  await link(page, "general").click();
  await sendFile("lost.bin");
  page.once("dialog", (dialog) => dialog.accept());
  await page.reload();
  await check(page, "upload-interrupted", "lost.bin was interrupted");
  await button(page, "Send without the upload").click();
  await expect.poll(() => stored(owner)).toContainEqual(["see lost.bin"]);
});

test("tabs with an outdated entry neither date a message anew nor send it again", async ({
  owner,
  newPage,
}) => {
  const page = await open(await newPage(), owner);
  const other = await open(await page.context().newPage(), owner);
  await page.context().setOffline(true);
  for (const text of ["one", "two", "three"]) await say(page, text);
  const unsent = () =>
    page.evaluate(() => Object.entries(localStorage).filter(([key]) => key.startsWith("unsent:")));
  const outdated = await unsent();
  await page.context().setOffline(false);
  await expect.poll(unsent).toEqual([]);
  await page.evaluate((entries) => Object.assign(localStorage, Object.fromEntries(entries)), outdated);
  await other.reload();
  await expect.poll(unsent).toEqual([]);
  expect(await stored(owner)).toEqual([["one"], ["two"], ["three"]]);
});

for (const signal of ["online", "visibilitychange"]) {
  test(`a dead socket is replaced after ${signal}`, async ({ owner, newPage }) => {
    const page = await newPage();
    const links: { dead: boolean }[] = [];
    await page.routeWebSocket(/./, (client) => {
      const link = { dead: false };
      const server = client.connectToServer();
      links.push(link);
      client.onMessage((frame) => link.dead || server.send(frame));
      server.onMessage((frame) => link.dead || client.send(frame));
    });
    await owner.publish(Kind.Chat, general, "before");
    await openAs(page, owner);
    await expect(message(page, "before")).toBeVisible();
    for (const link of links) link.dead = true;
    await owner.publish(Kind.Chat, general, "missed");
    await page.evaluate(
      (type) => (type === "online" ? window : document).dispatchEvent(new Event(type)),
      signal,
    );
    await expect(message(page, "missed")).toBeVisible(); // silence alone takes longer than the timeout
  });
}

test("the first message takes five round trips", async ({ owner, newPage }) => {
  await owner.publish(Kind.Chat, general, "hello");
  const page = await newPage();
  // A request is held back until the test completes its round trip.
  const held: { names: string[]; release(): unknown }[] = [];
  let isHolding = false;
  const hold = (names: string[], release: () => unknown) =>
    isHolding ? held.push({ names, release }) : release();
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    server.onMessage((frame) => {
      if (String(frame).startsWith('["AUTH"')) hold(["socket"], () => client.send(frame));
      else client.send(frame);
    });
    client.onMessage((frame) => {
      const [label, , ...filters] = JSON.parse(String(frame));
      const kinds = filters.flatMap(({ kinds = [] }) => kinds).map((kind: number) => `kind ${kind}`);
      hold([label, ...kinds], () => server.send(frame));
    });
  });
  await openAs(page, owner);
  await expect(message(page, "hello")).toBeVisible();
  await page.goto("about:blank");
  await page.route(/\/(info|query|api\/)/, (route) =>
    hold([new URL(route.request().url()).pathname], () => route.continue()),
  );
  isHolding = true;
  await page.goto(owner.origin); // the first round trip
  const waiting = () => held.flatMap(({ names }) => names);
  for (const requests of [
    ["/info", "socket"],
    ["AUTH"],
    ["/api/channels", `kind ${Kind.MemberAdded}`, `kind ${Kind.ChannelMetadata}`, `kind ${Kind.Chat}`],
    ["/api/unread", "/api/history"],
  ]) {
    await expect.poll(waiting).toEqual(expect.arrayContaining(requests));
    if (requests[0] === "AUTH") expect(waiting(), "no read bypasses the login queue").toEqual(requests);
    await Promise.all(held.splice(0).map(({ release }) => release()));
  }
  await expect(message(page, "hello")).toBeVisible();
});

test("the channels of the last visit give way to the relay's list", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const change = (kind: number, h: string) => owner.publish(kind, { h, p: sam.pubkey });
  for (const h of ["lost", "gained"]) await owner.publish(Kind.CreateChannel, { h, name: h, private: [] });
  await sam.publish(Kind.JoinRequest, general);
  await change(Kind.PutUser, "lost");
  const page = await open(await newPage(), sam);
  await page.goto("about:blank");
  await change(Kind.RemoveUser, "lost");
  await change(Kind.PutUser, "gained");
  await page.goto(sam.origin);
  await expect(link(page, "gained")).toBeVisible();
  await expect(link(page, "lost")).toBeHidden();

  await change(Kind.PutUser, "lost");
  await link(page, "lost").click();
  await expect(page.getByRole("heading", { name: "lost" })).toBeVisible();
  await say(page, "back");
  await expect(page.getByText("Sending…")).toBeHidden();
  for (const h of ["lost", "gained"]) await owner.publish(Kind.Chat, { h }, "live");
  await expect(message(page, "live")).toBeVisible();
  await expect(link(page, "gained 1 unread")).toBeVisible();
});

test("a video that may hold a location is sent only if the user chooses the original", async ({
  owner,
  newPage,
}) => {
  const page = await open(await newPage(), owner);
  const attach = async () => {
    const file = { name: "clip.flv", mimeType: "", buffer: Buffer.from("FLV\x01") };
    await page.locator("input[type=file]").setInputFiles(file);
    await expect(page.getByRole("dialog")).toContainText("clip.flv may show where it was taken");
  };
  await attach();
  await expect(page.locator("[role=dialog]:focus-within")).toBeVisible(); // it takes keys from then on
  await page.keyboard.press("Escape");
  await expect(page.getByText("GPS position could not be removed")).toBeVisible();
  await expect(button(page, "Remove clip.flv")).toBeHidden();

  await attach();
  await button(page, "Send original").click();
  await expect(button(page, "Remove clip.flv")).toBeVisible();
});
