// An open tab shows what a fresh one shows. SEEDS=20 tries more random histories. DROP=added, removed or erased
// withholds the notices with that cause from the random test, which must then fail.

import { expect, type Page, type Route } from "@playwright/test";
import * as fc from "fast-check";
import { encrypt, getConversationKey } from "nostr-tools/nip44";
import type { Client } from "../demo/client";
import { Kind, now } from "../src/relay/events";
import { replica, run } from "./cluster";
import { button, composer, link, message, openAs, returnTo, say, test } from "./fixtures";

const h = "general";
const replyTo = (parent: string) => ({ h, e: [parent, "", "reply"] });
const pane = (page: Page, name: string) => page.getByRole("region", { name, exact: true });

function operate({ origin }: Client, command: string[], ...args: string[]) {
  run(
    "bin/apiary",
    "community",
    ...command,
    new URL(origin).hostname,
    ...args,
    "--ingest",
    replica("ingest").address,
  );
}
const erase = (person: Client) => operate(person, ["erase"], person.pubkey, "--yes");
const restore = (owner: Client, id: string) => operate(owner, ["trash", "restore"], "message", id);

async function whileOffline(page: Page, action: () => Promise<unknown>) {
  await page.context().setOffline(true);
  await expect(page.getByText("Reconnecting")).toBeVisible();
  await action();
  await page.context().setOffline(false);
  await expect(page.getByText(/Reconnecting|Catching up/)).toBeHidden();
}

/** Keeps the relay's frames that match from reaching a page. */
const withhold = (page: Page, matches: (frame: string) => boolean) =>
  page.routeWebSocket(/./, (socket) =>
    socket.connectToServer().onMessage((frame) => {
      if (!matches(String(frame))) socket.send(frame);
    }),
  );

/** Collects a page's requests and frames that could reach Postgres. */
function recordReads(page: Page) {
  const sent: string[] = [];
  page.on("request", (request) => {
    const { pathname } = new URL(request.url());
    if (request.resourceType() === "fetch" && !pathname.startsWith("/assets/")) sent.push(pathname);
  });
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => {
      const [label, id, filter] = JSON.parse(String(payload));
      if (id !== "probe") sent.push(filter?.status ? "REQ with status" : label);
    }),
  );
  return sent;
}

test.beforeEach(async ({ owner }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  for (const name of [h, "sales"]) await owner.publish(Kind.CreateChannel, { h: name, name });
});

test("a reconnect shows missed replies, and keeps what is newer than its page", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  // The owner's own message is read. Sending during the first scroll to an unread one reopens the list.
  const e = await owner.publish(Kind.Chat, { h }, "question");
  const page = await openAs(await newPage(), owner);
  const row = await message(page, "question").elementHandle();
  const held: (() => Promise<void>)[] = [];
  const hold = async (route: Route) => {
    const json = await owner.post("/api/history", route.request().postDataJSON());
    held.push(() => route.fulfill({ json }));
  };
  await page.route("**/api/history", hold);
  await whileOffline(page, async () => {
    await sam.publish(Kind.Chat, replyTo(e), "answer");
    await say(page, "unsent");
    await composer(page).fill("draft");
  });
  await expect.poll(() => held.length).toBe(1);
  await expect(page.getByText("Sending…")).toBeHidden();
  await sam.publish(Kind.Reaction, { h, e }, "🎉");
  await sam.publish(Kind.Chat, { h }, "later");
  await expect(message(page, "later")).toBeVisible();
  await held[0]?.();
  await expect(message(page, "question")).toContainText(/🎉 1.*1 reply/);
  await expect(page.locator(".message .markdown")).toHaveText(["question", "unsent", "later"]);
  await expect(composer(page)).toHaveValue("draft");
  expect(await row?.evaluate((article) => article.isConnected)).toBe(true);
});

test("an erased person leaves an open tab", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.PutUser, { h, p: sam.pubkey });
  const q = await sam.publish(Kind.Chat, { h }, "personal");
  const e = await owner.publish(Kind.Chat, { h, q }, "quoting");
  await sam.publish(Kind.Reaction, { h, e }, "🎉");
  await sam.publish(Kind.Chat, replyTo(e), "answer");
  const page = await openAs(await newPage(), owner);
  await expect(message(page, "quoting")).toContainText(/Sam.*personal.*🎉.*1 reply/s);
  erase(sam);
  await expect(page.getByRole("log")).not.toContainText(/Sam|personal|🎉|reply/);
  await expect.poll(() => page.evaluate(() => localStorage.getItem("profiles"))).not.toContain("Sam");
});

test("a deleted message takes the notice of its edit along", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const e = await sam.publish(Kind.Chat, { h }, "first");
  await sam.publish(Kind.MessageEdit, { h, e, p: owner.pubkey }, "@Maya regretted");
  const page = await openAs(await newPage(), owner);
  await expect(link(page, "an edited message")).toBeVisible();
  await sam.publish(Kind.Deletion, { h, e });
  await expect(page.getByText("No messages yet")).toBeVisible();
});

test("a channel's version reveals a restore whose notice has not arrived", async ({ owner, newPage }) => {
  const e = await (await owner.addMember("Sam")).publish(Kind.Chat, { h }, "harmless");
  const page = await newPage();
  await withhold(page, (frame) => frame.includes(`"kind":${Kind.HistoryChanged}`));
  await openAs(page, owner);
  await expect(message(page, "harmless")).toBeVisible();
  await owner.publish(Kind.DeleteEvent, { h, e });
  await expect(message(page, "harmless")).toBeHidden();
  await link(page, "sales").click();
  restore(owner, e);
  await link(page, h).click();
  await expect(message(page, "harmless")).toBeVisible();
});

test("a thread leaves the inbox with its only reply", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const e = await sam.publish(
    Kind.Chat,
    replyTo(await owner.publish(Kind.Chat, { h }, "question")),
    "answer",
  );
  const page = await openAs(await newPage(), owner);
  await link(page, "Inbox").click();
  await button(page, "Mark as read").click();
  await expect(pane(page, "Followed threads")).toContainText("question");
  await sam.publish(Kind.Deletion, { h, e });
  await expect(page.getByText("You are all caught up")).toBeVisible();
});

test("the reader's place outlasts changes above it, and a long absence", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const ids: string[] = [];
  for (let n = 0; n < 120; n++)
    ids.push(await (n % 2 ? sam : owner).publish(Kind.Chat, { h }, `note ${n}.${"\nmore".repeat(n % 3)}`));
  const removed = [ids[45] as string, ids[63] as string];
  for (const e of removed) await owner.publish(Kind.DeleteEvent, { h, e });
  await owner.post("/api/read", { marks: [{ channel: h }] });
  const page = await newPage();
  await page.clock.install();
  await openAs(page, owner);
  await page.goto(`${owner.origin}/#/m/${ids[60]}`);
  const row = message(page, "note 60.");
  await expect(button(page, "Jump to latest")).toBeVisible();
  await row.hover(); // waits until it is at rest
  // For 150 ms after a jump, the list centers its target again on every resize, such as the one that the
  // connection notice causes. The reader has a place only after that.
  await page.clock.runFor(1000);
  const top = async () => (await row.boundingBox())?.y ?? 0;
  const before = await top();
  const element = await row.elementHandle();
  await whileOffline(page, async () => {
    for (const id of removed) restore(owner, id);
    await page.clock.fastForward("20:00");
  });
  await expect(message(page, "note 63.")).toBeVisible();
  await expect.poll(top).toBeCloseTo(before, -1);
  expect(await element?.evaluate((article) => article.isConnected)).toBe(true);
});

test("only a visible tab fetches after a reconnect", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.clock.install();
  let pages = 0;
  page.on("request", (request) => (pages += Number(request.url().endsWith("/api/history"))));
  const setVisibility = (value: string) =>
    page.evaluate((value) => {
      Object.defineProperty(document, "visibilityState", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    }, value);
  let posted = 0;
  const expectPages = async (count: number) => {
    await expect.poll(() => pages).toBe(count);
    await owner.publish(Kind.Chat, { h }, `note ${++posted}.`);
    await expect(message(page, `note ${posted}.`)).toBeVisible();
    expect(pages).toBe(count);
  };
  await openAs(page, owner);
  await expectPages(1);
  await setVisibility("hidden");
  await whileOffline(page, async () => {});
  await expectPages(1);
  await setVisibility("visible");
  await expectPages(2);
});

test("a return and ten idle minutes read nothing, and a reopen only subscribes", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  await sam.publish(Kind.OpenConversation, { p: owner.pubkey });
  const q = await owner.publish(Kind.Chat, { h: "sales" }, "figures");
  await owner.publish(Kind.Chat, { h, q }, "quoting");
  const page = await newPage();
  await page.clock.install();
  const sent = recordReads(page);
  await openAs(page, owner, "/channels/sales");
  await expect(message(page, "figures")).toBeVisible();
  const sidebar = page.getByRole("navigation");
  await link(sidebar, h).click();
  await expect(message(page, "quoting")).toContainText("figures");
  const idle = async (seconds: number) => {
    for (let passed = 0; passed < seconds; passed += 20) {
      await page.clock.runFor(20_000);
      // A frame from the relay keeps the app from taking the socket for dead.
      const text = `status ${Math.random()}`;
      await sam.publish(Kind.UserStatus, { d: "other" }, text, now() + passed);
    }
  };
  await idle(40);
  await returnTo(page);
  await idle(20);
  sent.length = 0;

  await idle(600);
  await returnTo(page);
  await idle(20);
  expect(sent).toEqual([]);

  await link(sidebar, "sales").click();
  await expect(message(page, "figures")).toBeVisible();
  await link(sidebar, h).click();
  await expect(message(page, "quoting")).toContainText("figures");
  await idle(20);
  expect(sent).toEqual(["CLOSE", "REQ with status", "CLOSE", "REQ with status"]);
});

test("a reader gets each thread summary once", async ({ owner, newPage }) => {
  const root = await owner.publish(Kind.Chat, { h }, "question");
  const page = await newPage();
  const summaries: string[] = [];
  page.on("websocket", (socket) =>
    socket.on("framereceived", ({ payload }) => {
      if (String(payload).includes("descendant_count")) summaries.push(String(payload));
    }),
  );
  await openAs(page, owner);
  await expect(message(page, "question")).toBeVisible();
  await owner.publish(Kind.Chat, replyTo(root), "answer");
  await owner.publish(Kind.Chat, { h }, "later");
  await expect(message(page, "later")).toBeVisible();
  expect(summaries).toHaveLength(1);
});

test("a mention arrives from a channel that the user has not joined", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const page = await openAs(await newPage(), sam, "/inbox");
  await expect(page.getByText("You are all caught up")).toBeVisible();
  await owner.publish(Kind.Chat, { h: "sales", p: sam.pubkey }, "live");
  await expect(page.getByRole("main")).toContainText("live");
});

test("a reply appears live in its thread, whatever its tags", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const root = await owner.publish(Kind.Chat, { h }, "question");
  const unloaded = await owner.publish(Kind.Chat, replyTo(root), "oldest");
  let parent = "";
  for (let n = 0; n < 60; n++)
    parent = await owner.publish(Kind.Chat, replyTo(root), `filler ${n}\nand\nmore`);
  const page = await openAs(await newPage(), owner);
  await link(page, "61 replies").click();
  await expect(message(page, "filler 59")).toBeVisible();
  const answer = async (text: string, to: string, ...tags: string[][]) => {
    const event = sam.sign(Kind.Chat, [["h", h], ["e", to, "", "reply"], ...tags], text);
    await sam.post("/events", event);
    await expect(message(pane(page, "Thread"), text)).toBeVisible();
    await expect(page.locator("#announcements")).toContainText(`Sam: ${text}`);
    return event.id;
  };
  const deep = await answer("to a live reply", await answer("to a loaded reply", parent));
  await answer("with a root", parent, ["e", root, "", "root"]);
  await answer("with a zero root", parent, ["e", "0".repeat(64), "", "root"]);
  await answer("too deep to broadcast", parent, ["e", root, "", "root"], ["broadcast", "1"]);
  await answer("to an unloaded reply", unloaded, ["broadcast", "1"]);
  await answer("for everyone", root, ["broadcast", "1"]);
  await expect(pane(page, "Channel").locator(".markdown")).toHaveText(["question", "for everyone"]);

  const fresh = await openAs(await newPage(), owner);
  await fresh.goto(`${owner.origin}/#/m/${deep}`);
  await expect(pane(fresh, "Thread").locator("[aria-current]")).toContainText("to a live reply");
});

test("a link finds a nested reply whose ancestors were deleted", async ({ owner, newPage }) => {
  const root = await owner.publish(Kind.Chat, { h }, "question");
  const parent = await owner.publish(Kind.Chat, replyTo(root), "parent");
  for (const [broadcast, reply, e] of [
    ["0", await owner.publish(Kind.Chat, replyTo(parent), "nested 0"), parent],
    ["1", await owner.publish(Kind.Chat, { ...replyTo(parent), broadcast: "1" }, "nested 1"), root],
  ] as const) {
    await owner.publish(Kind.Deletion, { h, e });
    const page = await openAs(await newPage(), owner);
    await page.goto(`${owner.origin}/#/m/${reply}`);
    await expect(pane(page, "Thread").locator("[aria-current]")).toContainText(`nested ${broadcast}`);
    expect(page.url()).toContain(root);
  }
});

/**
 * Returns the actions of other people on a channel, and those of the reader on another device. Each takes a
 * random number, and can be refused.
 */
function randomActions(owner: Client, reader: Client, people: Client[], root: string) {
  const messages = [{ id: root, author: people[0] as Client }];
  const annotations: typeof messages = [];
  const removed: string[] = [];
  const pick = <T>(items: T[], n: number) => items[n % items.length] as T;
  const start = now();
  const write = async (n: number, tags: Parameters<Client["publish"]>[1], rest = "") => {
    const author = pick(people, n >> 8);
    messages.push({ author, id: await author.publish(Kind.Chat, tags, `text ${n}${rest}`) });
  };
  const annotate = async (author: Client, kind: number, tags: Record<string, string>, text: string) =>
    annotations.push({
      author,
      id: await author.publish(kind, { h, ...tags }, text, start + annotations.length),
    });
  let version = start;
  return {
    elsewhere: (n: number) => pick(people, n >> 8).publish(Kind.Chat, { h: "sales" }, `aside ${n}`),
    mention: (n: number) => write(n, { h, p: reader.pubkey }),
    read: (n: number) => reader.post("/api/read", { marks: [{ channel: h, message: pick(messages, n).id }] }),
    arrange(n: number) {
      const sections = [{ id: "own", name: `Section ${n}`, order: 0 }];
      const text = JSON.stringify({ version: 1, sections, assignments: { [pick([h, "sales"], n)]: "own" } });
      const content = encrypt(text, getConversationKey(reader.secret, reader.pubkey));
      return reader.publish(Kind.ReadState, { d: "channel-sections" }, content, ++version);
    },
    post: (n: number) => write(n, { h }),
    answer: (n: number) => write(n, replyTo(root)),
    reply: (n: number) => write(n, { ...replyTo(pick(messages, n).id), broadcast: String((n >> 4) % 3) }),
    quote: (n: number) => write(n, { h, q: pick(messages, n).id }),
    link: (n: number) => write(n, replyTo(root), ` ${owner.origin}/#/m/${pick(messages, n).id}`),
    react: (n: number) =>
      annotate(pick(people, n >> 8), Kind.Reaction, { e: pick(messages, n).id }, pick(["👍", "🎉"], n >> 4)),
    edit(n: number) {
      const { id, author } = pick(messages, n);
      return annotate(
        author,
        Kind.MessageEdit,
        { e: id, p: pick([owner, reader, author], n >> 4).pubkey },
        `edit ${n}`,
      );
    },
    delete(n: number) {
      const { id, author } = pick([...messages, ...annotations], n);
      return author.publish(Kind.Deletion, { h, e: id });
    },
    async remove(n: number) {
      await owner.publish(Kind.DeleteEvent, { h, e: pick(messages, n).id });
      removed.push(pick(messages, n).id);
    },
    async expire(n: number) {
      const expiration = now() + 3;
      const id = await owner.publish(
        Kind.Chat,
        { h, p: reader.pubkey, expiration: String(expiration) },
        `brief ${n}`,
      );
      await expect.poll(() => owner.post("/query", [{ ids: [id] }])).toEqual([]);
    },
    leave: () => owner.publish(Kind.RemoveUser, { h: "secret", p: reader.pubkey }),
    /** Removes a new message and restores it, so that the restore is certain to show. */
    async misjudge(n: number) {
      await write(n, { h, p: reader.pubkey });
      const e = messages.at(-1)?.id as string;
      await owner.publish(Kind.DeleteEvent, { h, e });
      restore(owner, e);
    },
    async restore() {
      for (const id of removed.splice(-1)) restore(owner, id);
    },
    async erase(n: number) {
      for (const person of people.splice(n % people.length, 1)) {
        await person.publish(Kind.Chat, { h, p: reader.pubkey }, `last words ${n}`);
        erase(person);
      }
    },
  };
}

/** Returns what each row of each list says. Headers are left out, because they depend on what was unread. */
const contentOf = (page: Page) =>
  page
    .locator("[data-row]")
    .evaluateAll((rows) =>
      rows.map((row) =>
        [
          row.closest("section")?.ariaLabel,
          row.querySelector("article")?.ariaLabel,
          ...[
            ...row.querySelectorAll(
              ".markdown, .sentence, .edited, .reaction, .thread-link, .quote-text, .quote[data-state]",
            ),
          ].map((part) => part.textContent),
        ].join(" | "),
      ),
    );

/** Returns what the sidebar and the inbox's cards say. The order of cards depends on when a tab was opened. */
const overviewOf = async (page: Page) => ({
  sidebar: await page.locator(".nav-links, .nav-title, .nav-row").allTextContents(),
  cards: (await page.locator(".page-body article").allTextContents()).sort(),
});

for (let seed = 1; seed <= Number(process.env.SEEDS ?? 1); seed++) {
  test(`after random actions, an open tab equals a fresh one (seed ${seed})`, async ({ owner, newPage }) => {
    const people = await Promise.all(["Sam", "Kim", "Lee"].map((name) => owner.addMember(name)));
    const reader = await owner.addMember("Uma");
    for (const h of ["general", "sales"]) await reader.publish(Kind.JoinRequest, { h });
    await owner.publish(Kind.Chat, { h: "sales" }, "unread");
    await owner.publish(Kind.Chat, { h }, "welcome");
    const root = await (people[0] as Client).publish(Kind.Chat, { h }, "question");
    await owner.publish(Kind.Chat, { ...replyTo(root), q: root }, "following");
    await owner.publish(Kind.CreateChannel, { h: "secret", name: "secret", visibility: "private" });
    await owner.publish(Kind.PutUser, { h: "secret", p: reader.pubkey });
    await owner.publish(Kind.Chat, { h: "secret", p: reader.pubkey }, "confidential");
    const newTab = async () => {
      const page = await newPage({ viewport: { width: 1200, height: 4800 } });
      const { DROP } = process.env;
      if (DROP) await withhold(page, (frame) => frame.includes(`["cause","${DROP}"]`));
      return page;
    };
    const open = async () => {
      const page = await openAs(await newTab(), owner);
      await page.goto(`${owner.origin}/#/channels/${h}/${root}`);
      for (const text of ["welcome", "following"]) await expect(message(page, text).first()).toBeVisible();
      return page;
    };
    await reader.post("/api/read", { marks: [{ channel: h, thread: root, follow: true }] });
    const openInbox = async () => {
      const page = await openAs(await newTab(), reader, "/inbox");
      await expect(pane(page, "Unread channels")).toContainText("#sales");
      return page;
    };
    const actions = randomActions(owner, reader, people, root);
    const numbers = await fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 200 });
    const random = () => numbers.pop() as number;
    const usual = [
      "post",
      "post",
      "answer",
      "reply",
      "reply",
      "quote",
      "link",
      "react",
      "react",
      "edit",
      "delete",
      "remove",
    ] as const;
    const act = async (...last: (keyof typeof actions)[]) => {
      const names: (keyof typeof actions)[] = Array.from(
        { length: 6 },
        () => usual[random() % usual.length] ?? "post",
      );
      const overview = ["elsewhere", "mention", "arrange", "read"] as const;
      for (const name of overview) names.splice(random() % names.length, 0, name);
      for (const name of [...names, ...last])
        await actions[name](random()).catch((error) =>
          expect(String(error)).toMatch(/invalid:|blocked:|banned|not found|trash/),
        );
    };
    const page = await open();
    const inbox = await openInbox();
    const compare = async () => {
      const fresh = await open();
      await expect(async () => expect(await contentOf(page)).toEqual(await contentOf(fresh))).toPass({
        timeout: 30_000,
      });
      await fresh.close();
      const freshInbox = await openInbox();
      await expect(async () => expect(await overviewOf(inbox)).toEqual(await overviewOf(freshInbox))).toPass({
        timeout: 30_000,
      });
      await freshInbox.close();
    };
    await act("remove");
    await whileOffline(page, () => whileOffline(inbox, () => act("restore", seed % 2 ? "erase" : "remove")));
    await compare();
    // Each of these ends with a change that only its own signal reports.
    for (const last of ["misjudge", "expire", "erase", "leave"] as const) {
      await act(last);
      await compare();
    }
  });
}
