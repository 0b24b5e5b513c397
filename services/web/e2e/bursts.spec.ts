// Every open tab gets the same live events, so each request that they cause is multiplied by the number
// of tabs (ADR 271). The tabs' clocks move only when a test says so, which makes the counts independent of
// the machine's speed.

import { randomBytes, randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import { Client } from "../demo/client";
import { type Event, Kind, now, tagValue } from "../src/relay/events";
import type { Agent, TurnClaim } from "../src/relay/schema";
import { button, link, longPress, message, openAs, phone, test } from "./fixtures";

const h = "general";
const replyTo = (parent: string) => ({ h, e: [parent, "", "reply"] });
const range = (length: number) => Array.from({ length }, (_, n) => n);

/** A burst has 300 events in 10 s. Each of the crowd's people causes three in a row. */
const steps = 20;
const eventsPerStep = 15;
const stepMs = 500;
const crowdSize = 100;

/** The most requests for a burst, if the tab must draw something that it lacks, and otherwise. */
const needed = 15;
const unneeded = 2;

/** Records a page's requests, apart from read marks and those that time alone causes. */
class Tab {
  requests: string[] = [];
  /** Describes the requests and subscriptions that have no response yet. */
  #pending = new Map<unknown, string>();
  #lastFrames: string[] = [];

  constructor(readonly page: Page) {
    page.on("request", (request) => {
      const { pathname } = new URL(request.url());
      if (request.resourceType() !== "fetch" || pathname.startsWith("/assets/")) return;
      this.#pending.set(request, pathname);
      if (!["/api/read", "/info"].includes(pathname)) this.requests.push(pathname);
    });
    page.on("response", (response) => this.#pending.delete(response.request()));
    page.on("requestfailed", (request) => this.#pending.delete(request));
    page.on("websocket", (socket) => {
      socket.on("framesent", ({ payload }) => {
        const [label, id, filter] = JSON.parse(String(payload));
        if (label === "CLOSE") this.#pending.delete(id);
        if (label !== "REQ") return;
        this.#pending.set(id, String(payload));
        const isMentionPoll = filter["#p"] && filter.since;
        if (id !== "probe" && !isMentionPoll) this.requests.push(`REQ ${filter.kinds}`);
      });
      socket.on("framereceived", ({ payload }) => {
        const [label, id] = JSON.parse(String(payload));
        if (label === "EOSE" || label === "CLOSED") this.#pending.delete(id);
        this.#lastFrames = [...this.#lastFrames.slice(-100), String(payload)];
      });
    });
  }

  static async open(page: Page, user: Client, path: string, text: string) {
    const tab = new Tab(page);
    await page.clock.install();
    await openAs(page, user, path);
    await expect(page.getByRole("main")).toContainText(text);
    await tab.#idle();
    await page.clock.pauseAt(Date.now() + 5000);
    await tab.finish();
    return tab;
  }

  #idle = () => expect.poll(() => [...this.#pending.values()], { intervals: [10] }).toEqual([]);

  /** Moves the clock. No request is in flight meanwhile, because it would time out. */
  async advance(ms: number) {
    await this.#idle();
    await this.page.clock.fastForward(ms);
  }

  receive = (id: string) =>
    expect.poll(() => this.#lastFrames.some((frame) => frame.includes(id)), { intervals: [10] }).toBe(true);

  /** Lets the delayed requests run, and returns all requests since the last call. */
  async finish() {
    for (const ms of [100, 100, 2000, 2000, 100, 4000, 4000, 4000, 4000, 4000, 100, 100])
      await this.advance(ms);
    await this.#idle();
    return this.requests.splice(0);
  }
}

/** Opens a WebSocket, and signs the login for its challenge. Node may not resolve the host, so a page opens it. */
async function connect(page: Page, person: Client, path = "") {
  const url = person.origin.replace("http", "ws");
  const connection = await page.evaluateHandle((url) => {
    const socket = new WebSocket(url);
    const next = () =>
      new Promise<unknown[] | { challenge?: string }>((resolve) => {
        socket.onmessage = ({ data }) => resolve(JSON.parse(data));
      });
    const send = (frame: unknown) => {
      socket.send(JSON.stringify(frame));
      return next();
    };
    return { socket, greeting: next(), send };
  }, url + path);
  const greeting = await connection.evaluate(({ greeting }) => greeting);
  const login = person.sign(Kind.Auth, [
    ["relay", url],
    ["challenge", String(Array.isArray(greeting) ? greeting[1] : greeting.challenge)],
  ]);
  return {
    login,
    send: (frame: unknown) => connection.evaluate(({ send }, frame) => send(frame), frame),
    close: () => connection.evaluate(({ socket }) => socket.close()),
  };
}

/** Publishes an ephemeral event, which needs a socket. */
async function signal(page: Page, person: Client, kind: number, tags: string[][], content = "") {
  const { login, send, close } = await connect(page, person);
  const event = person.sign(kind, tags, content);
  expect(await send(["AUTH", login])).toContain(true);
  expect(await send(["EVENT", event])).toContain(true);
  await close();
  return event.id;
}

/** Joins a huddle and leaves it. The relay publishes an event for each. */
async function visitHuddle(page: Page, person: Client, id: string) {
  const { login, send, close } = await connect(page, person, `/huddle/${id}/audio`);
  const reply = await send({ type: "auth", event: login, parent_channel_id: h, protocol_version: 3 });
  expect(reply).toMatchObject({ type: "joined" });
  await close();
}

/** Calls a route as an agent's harness does. */
async function asHarness<T>(page: Page, origin: string, { token }: Agent, path: string, data: object) {
  const { host, port } = new URL(origin);
  const headers = { host, authorization: `Bearer ${token}` };
  const response = await page.request.post(`http://127.0.0.1:${port}${path}`, { headers, data });
  await expect(response).toBeOK();
  return (await response.json()) as T;
}

/** Creates a community with a crowd, and opens three tabs: in a channel, in another one, and in Inbox. */
async function openTabs(owner: Client, newPage: () => Promise<Page>) {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  for (const name of [h, "quiet"]) await owner.publish(Kind.CreateChannel, { h: name, name });
  await owner.publish(Kind.CreateChannel, { h: "ideas", name: "ideas", channel_type: "forum" });
  const [away, reader] = [await owner.addMember("Avery"), await owner.addMember("Robin")];
  for (const user of [away, reader]) await user.publish(Kind.JoinRequest, { h });
  const crowd: Client[] = [];
  for (const ten of range(crowdSize / 10))
    crowd.push(...(await Promise.all(range(10).map((n) => owner.addMember(`Person ${10 * ten + n}`)))));
  const post = await owner.publish(Kind.ForumPost, { h: "ideas" }, "Four-day week");
  const e = await owner.publish(Kind.Chat, { h, mention: "channel" }, "announcement");
  const earlier: string[] = [];
  for (const n of range(3)) earlier.push(await owner.publish(Kind.Chat, { h }, `detail ${n}`));

  const tabs = {
    channel: await Tab.open(await newPage(), owner, `/channels/${h}`, "announcement"),
    elsewhere: await Tab.open(await newPage(), away, "/channels/quiet", "No messages yet"),
    inbox: await Tab.open(await newPage(), reader, "/inbox", "detail 2"),
  };
  const { page } = tabs.channel;
  const all = <T>(action: (tab: Tab) => Promise<T>) => Promise.all(Object.values(tabs).map(action));

  /** Sends a burst and returns the results of send. Only the tabs in drawing may lack something. */
  const burst = <T>(
    name: string,
    drawing: (keyof typeof tabs)[],
    send: (person: Client, n: number) => Promise<T>,
    perStep = eventsPerStep,
  ) =>
    test.step(name, async () => {
      const ids: T[] = [];
      for (const step of range(steps)) {
        const sendThree = async (first: number) => {
          for (const n of [first, first + 1, first + 2]) ids[n] = await send(crowd[first / 3] as Client, n);
        };
        await Promise.all(range(perStep / 3).map((i) => sendThree(step * perStep + 3 * i)));
        await all((tab) => tab.advance(stepMs));
      }
      const last = await owner.publish(
        Kind.Reaction,
        { h, e: earlier[0] as string },
        randomBytes(4).toString("hex"),
      );
      await all((tab) => tab.receive(last));
      const results = await all((tab) => tab.finish());
      for (const [i, tab] of (Object.keys(tabs) as (keyof typeof tabs)[]).entries()) {
        const requests = results[i] ?? [];
        const limit = drawing.includes(tab) ? needed : unneeded;
        expect.soft(requests.length, `${name}, ${tab}: ${requests}`).toBeLessThanOrEqual(limit);
      }
      return ids;
    });
  return { tabs, page, burst, away, reader, crowd, post, e, earlier };
}

test("a burst of live events costs each tab a few requests", async ({ owner, newPage }) => {
  const { tabs, page, burst, away, reader, post, e, earlier } = await openTabs(owner, newPage);

  const emoji = ["👍", "🎉", "👀"];
  const reactions = await burst("reactions", [], (person, n) =>
    person.publish(Kind.Reaction, { h, e }, emoji[n % 3]),
  );
  await expect(message(page, "announcement")).toContainText("🎉 100");
  await burst("removed reactions", [], (person, n) =>
    person.publish(Kind.Deletion, { h, e: reactions[n] as string }),
  );
  await expect(message(page, "announcement")).not.toContainText("🎉");

  const blank = await newPage();
  await burst("typing, presence and statuses", ["channel"], (person, n) => {
    if (n % 3 === 0) return signal(blank, person, Kind.Typing, [["h", h]]);
    if (n % 3 === 1) return signal(blank, person, Kind.Presence, [], "online");
    return person.publish(Kind.UserStatus, { d: "general" }, "busy");
  });

  const notes = await burst("messages with quotes", ["channel", "inbox"], (person, n) =>
    person.publish(Kind.Chat, n < 200 ? { h } : { h, q: earlier[n % 3] as string }, `note ${n}.`),
  );
  await expect(message(page, "note 299.")).toContainText(/Person 99.*detail 2/s);
  await burst("edits", [], (person, n) =>
    person.publish(Kind.MessageEdit, { h, e: notes[n] as string }, `edit ${n}.`),
  );
  await burst("reports", ["channel"], (person, n) =>
    person.publish(Kind.Report, { e: [earlier[n % 3] as string, "spam"], p: owner.pubkey }),
  );
  // The inbox previews the first unread messages, so each deletion reveals another.
  await burst("deletions", ["inbox"], (person, n) =>
    person.publish(Kind.Deletion, { h, e: notes[n] as string }),
  );

  // This also makes the crowd unknown again.
  const renamedAt = now() + 1;
  await burst("profiles", [], (person, n) =>
    person.publish(Kind.Metadata, {}, JSON.stringify({ name: `Renamed ${n}` }), renamedAt + (n % 3)),
  );

  await burst("replies", ["channel"], (person, n) => person.publish(Kind.Chat, replyTo(e), `reply ${n}`));
  await expect(message(page, "announcement")).toContainText("300 replies");

  await burst("mentions", ["channel", "elsewhere", "inbox"], (person, n) => {
    const event = person.sign(
      Kind.Chat,
      [["h", h], ...[away, reader].map(({ pubkey }) => ["p", pubkey])],
      `ping ${n}.`,
    );
    return person.post("/events", event).then(() => event.id);
  });
  await expect(message(tabs.inbox.page, "ping 299.").first()).toContainText("Renamed 299");

  await burst("joining and leaving", ["channel"], (person, n) =>
    person.publish(n % 3 === 1 ? Kind.LeaveRequest : Kind.JoinRequest, { h, nonce: String(n) }),
  );
  await burst("newcomers", [], () =>
    owner.publish(Kind.RelayAddMember, { p: new Client(owner.origin).pubkey, role: "member" }),
  );

  await page.evaluate(() => location.assign("#/channels/ideas"));
  await tabs.channel.finish();
  const votedAt = now();
  await burst("votes", [], (person, n) =>
    person.publish(Kind.ForumVote, { h: "ideas", e: post }, n % 3 === 1 ? "-" : "+", votedAt + (n % 3)),
  );
  await expect(message(page, "Four-day week")).toContainText("Score 100");
});

test("so does a burst of huddles, agents' progress, settings, pins, approvals or canvas edits", async ({
  owner,
  newPage,
}) => {
  const { tabs, page, burst, reader, crowd } = await openTabs(owner, newPage);
  const blank = await newPage();
  const settle = () => Promise.all(Object.values(tabs).map((tab) => tab.finish()));
  // Where one person causes all events, and they must be in order, a burst has 60 of them.
  const inOrder = 3;

  // A community can have 64 huddles, and an ended one counts until the relay has cleaned it up.
  const huddlesPerStep = 3;
  const huddles = range(steps * huddlesPerStep).map(() => randomUUID());
  const huddle = async (person: Client, n: number) => {
    const id = huddles[Math.floor(n / 3)] as string;
    const content = JSON.stringify({ ephemeral_channel_id: id });
    if (n % 3 === 1) return visitHuddle(blank, person, id);
    if (n % 3 === 0)
      await person.publish(Kind.CreateChannel, { h: id, name: id, visibility: "private", ttl: "3600" });
    await person.publish(n % 3 === 0 ? Kind.HuddleStarted : Kind.HuddleEnded, { h }, content);
  };
  await burst("huddles", ["channel", "inbox"], huddle, 3 * huddlesPerStep);
  await expect(page.getByRole("log")).toContainText("Person 59");

  const agent = await owner.post<Agent>("/api/agents", { name: "Pilot", channels: [h] });
  await owner.publish(Kind.Chat, { h, p: agent.pubkey }, "@Pilot fix it");
  const { turn } = await asHarness<TurnClaim>(blank, owner.origin, agent, "/api/turns", {});
  await settle();
  // The channel's tab polls the unfinished turns every 10 s.
  await burst("an agent's progress", ["channel"], (_, n) =>
    asHarness(blank, owner.origin, agent, `/api/turns/${turn?.id}/progress`, {
      text: `step ${n}`,
      tokens: n,
    }),
  );
  await expect(link(page, "Pilot is working")).toBeVisible();
  await owner.post(`/api/turns/${turn?.id}/stop`, undefined);
  await settle();

  await burst("topics", [], (_, n) => owner.publish(Kind.EditMetadata, { h, topic: `topic ${n}.` }), inOrder);
  await expect(page.getByRole("main")).toContainText("topic 59.");

  const notes: string[] = [];
  for (const n of range(60)) notes.push(await (crowd[n] as Client).publish(Kind.Chat, { h }, `note ${n}.`));
  await settle();
  const pin = (n: number) =>
    owner.publish(Kind.UpdatePinList, { h, e: notes[n] as string, nonce: randomUUID() });
  await burst("pins", [], (_, n) => pin(n), inOrder);
  await button(page, "1 pinned message").dispatchEvent("click");
  await tabs.channel.finish();
  await burst("pins, with their list open", ["channel"], (_, n) => pin(n), inOrder);
  await expect(page.getByRole("dialog")).toContainText(/Person 59.*note 59\./s);
  await page.keyboard.press("Escape");

  const d = randomUUID();
  const ask = { id: "a", action: "request_approval", from: reader.pubkey, message: "Deploy?" };
  await owner.publish(
    Kind.Workflow,
    { d, h },
    JSON.stringify({ name: "Ask", trigger: { on: "manual" }, steps: [ask] }),
  );
  const stored = (...kinds: number[]) => reader.post<Event[]>("/query", [{ kinds, "#h": [h], limit: 100 }]);
  // The workflow service publishes its events later, and they must not miss their step of the burst.
  const published = (count: number, ...kinds: number[]) =>
    expect.poll(() => stored(...kinds), { intervals: [20] }).toHaveLength(count);
  const request = async (_: Client, n: number) => {
    await owner.publish(Kind.TriggerWorkflow, { d, nonce: String(n) }, "{}");
    if (n % 3 === 2) await published(n + 1, Kind.ApprovalRequested);
  };
  await burst("approval requests", ["channel", "inbox"], request, inOrder);
  const approvals = tabs.inbox.page.getByRole("region", { name: "Approvals", exact: true });
  await expect(approvals.first()).toContainText("Deploy?");
  const refs = (await stored(Kind.ApprovalRequested)).map((event) => tagValue(event, "d"));
  const decide = async (_: Client, n: number) => {
    await reader.publish(n % 2 ? Kind.GrantApproval : Kind.DenyApproval, { d: refs[n] as string });
    if (n % 3 === 2) await published(n + 1, Kind.ApprovalGranted, Kind.ApprovalDenied);
  };
  await burst("decisions", ["inbox"], decide, inOrder);
  await expect(approvals).toHaveCount(0);

  await page.evaluate((path) => location.assign(path), `#/canvas/${h}`);
  await tabs.channel.finish();
  const editedAt = now();
  await burst("canvas edits", ["channel"], (person, n) =>
    person.publish(Kind.Canvas, { h }, `version ${n}.`, editedAt + n),
  );
  await expect(page.getByRole("main")).toContainText("version 299.");
});

test("preferences arrive live, and switching windows refreshes only twice an hour", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.CreateChannel, { h, name: h });
  await sam.publish(Kind.OpenConversation, { p: owner.pubkey });
  const tab = await Tab.open(await newPage(), owner, `/channels/${h}`, "No messages yet");
  const returnAfter = async (ms: number) => {
    await tab.advance(ms);
    await tab.page.evaluate(() => dispatchEvent(new Event("focus")));
    await tab.advance(100);
  };
  const timesOf = (requests: string[], ...paths: string[]) =>
    paths.map((path) => requests.filter((request) => request === path).length);
  const paths = ["/api/unread", "/api/notifications", "/api/history"];
  await returnAfter(0);
  expect(await tab.finish()).toEqual([]);

  await owner.post("/api/notifications/preferences", { channels: { [h]: "none" } });
  await tab.receive(`"kind":${Kind.NotificationsChanged}`);
  expect(await tab.finish()).toEqual(["/api/notifications"]);
  await expect(link(tab.page, h)).toHaveAttribute("data-quiet", "true");

  for (const _ of range(2)) await returnAfter(11 * 60_000);
  expect(timesOf(await tab.finish(), ...paths)).toEqual([0, 0, 0]);
  await returnAfter(11 * 60_000);
  expect(timesOf(await tab.finish(), ...paths)).toEqual([1, 1, 0]);
});

test("the names of those who reacted load on hover, and in a phone's sheet", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h, name: h });
  const e = await owner.publish(Kind.Chat, { h }, "announcement");
  for (const n of range(12)) {
    const person = await owner.addMember(`Person ${n}`, "", n === 0 ? "guest" : "member");
    if (n === 0) await owner.publish(Kind.PutUser, { h, p: person.pubkey });
    await person.publish(Kind.Reaction, { h, e }, "🎉", now() - 60 + n);
  }
  const firstTen = /Person 0 \(guest\), Person 1, .* Person 9 and 2 others/;
  const chip = button(await openAs(await newPage(), owner), "🎉 12");
  await chip.hover();
  await expect(chip).toHaveAttribute("title", firstTen);

  const sheet = await longPress(message(await openAs(await newPage(phone), owner), "announcement"));
  await expect(sheet.getByRole("list", { name: "Reactions" })).toContainText(firstTen);
  await button(sheet, "Show more").tap();
  await expect(sheet).toContainText("Person 10, Person 11");
});
