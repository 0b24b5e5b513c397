import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { type Event, Kind, tagValues } from "../src/relay/events";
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
