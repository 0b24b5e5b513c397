import { expect, type Page, type Route } from "@playwright/test";
import { Client } from "../demo/client";
import { Kind, now, threadSummaryKind } from "../src/relay/events";
import { psql, replica } from "./cluster";
import { button, composer, message, openAs, say, test } from "./fixtures";

const general = { h: "general" };

const texts = (page: Page) => page.locator("article .markdown");

/** Bypasses the load balancer. */
function onGateway(index: number, user: Client): Client {
  const port = replica("gateway", index).address.split(":")[1];
  return new Client(user.origin.replace(/:\d+$/, `:${port}`), user.secret);
}

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

// A message that is lost only sometimes is a bug, which a retry would hide.
test.describe.configure({ retries: 0 });

test("killing a gateway loses and repeats no message", async ({ owner, newPage }) => {
  const member = onGateway(1, await owner.addMember("Bob"));
  const alice = await openAs(await newPage(), onGateway(0, owner));
  const bob = await openAs(await newPage(), member);
  await say(alice, "before");
  await expect(texts(bob)).toHaveText(["before"]);
  await expect(texts(alice)).toHaveText(["before"]);
  // The cursor alone must deliver what was missed.
  await alice.route("**/api/history", (route) => route.abort());

  // Freezing the gateway first guarantees that messages are in flight in both directions.
  const { pid } = replica("gateway", 0);
  process.kill(pid, "SIGSTOP");
  try {
    await say(alice, "in flight");
    await say(bob, "missed");
    await member.publish(Kind.Chat, general, "backdated", now() - 600);
  } finally {
    process.kill(pid, "SIGKILL");
  }
  await say(alice, "after");

  for (const page of [alice, bob]) {
    await expect
      .poll(async () => (await texts(page).allInnerTexts()).sort())
      .toEqual(["after", "backdated", "before", "in flight", "missed"]);
    await expect(page.getByText("Sending…")).toHaveCount(0);
  }
});

test("unsent messages survive a reload, and an unusable cursor reloads history", async ({
  owner,
  newPage,
}) => {
  const page = await newPage();
  const network = { up: true, drop: () => {} };
  await page.routeWebSocket(/./, (client) => {
    if (!network.up) return client.close();
    network.drop = () => client.close();
    const server = client.connectToServer();
    client.onMessage((frame) => server.send(String(frame).replace(/"cursor":"[^"]+"/, '"cursor":"AAAA"')));
  });
  const disconnect = async () => {
    network.up = false;
    network.drop();
    await expect(page.getByRole("status")).toContainText("Reconnecting");
  };
  const stale = await owner.publish(Kind.Chat, general, "deleted later");
  await openAs(page, owner);
  await expect(texts(page)).toHaveText(["deleted later"]);

  await disconnect();
  await owner.publish(Kind.Deletion, { e: stale });
  await owner.publish(Kind.Chat, general, "backdated", now() - 600);
  network.up = true;
  await expect(texts(page)).toHaveText(["backdated"]);

  await disconnect();
  await say(page, "queued");
  await composer(page).fill("draft");
  await page.reload();
  network.up = true;
  await expect(composer(page)).toHaveValue("draft");
  await expect.poll(() => owner.post("/count", [{ kinds: [Kind.Chat] }])).toEqual({ count: 2 });
  await expect(texts(page)).toHaveText(["backdated", "queued"]);
});

test("after a reconnect, the app says that it is catching up and reads nothing until it has", async ({
  owner,
  newPage,
}) => {
  const page = await newPage();
  const held: (() => void)[] = [];
  const network = { holding: false, drop: () => {} };
  await page.routeWebSocket(/./, (client) => {
    network.drop = () => client.close();
    const server = client.connectToServer();
    client.onMessage((frame) => {
      const carriesMessages = String(frame).startsWith('["REQ"') && frame.includes(`,${threadSummaryKind},`);
      if (network.holding && carriesMessages) held.push(() => server.send(frame));
      else server.send(frame);
    });
  });
  await openAs(page, owner);
  await say(page, "before");
  await expect.poll(() => owner.post("/count", [{ kinds: [Kind.Chat] }])).toEqual({ count: 1 });
  await expect(page.getByText("Sending…")).toHaveCount(0);

  const reads: string[] = [];
  page.on("request", (request) => reads.push(...(request.url().match(/api\/(members|groups)/g) ?? [])));
  network.holding = true;
  network.drop();
  await expect(page.getByRole("status")).toContainText("Catching up");
  await owner.publish(Kind.Chat, general, "missed");
  await expect.poll(() => held.length).toBeGreaterThan(0);
  expect(reads).toEqual([]);

  network.holding = false;
  for (const release of held) release();
  await expect(texts(page)).toHaveText(["before", "missed"]);
  await expect(page.getByText("Catching up")).toBeHidden();
  await expect.poll(() => reads).toEqual(["api/members"]);
});

test("a login that the relay puts off is explained, and repeated", async ({ owner, newPage }) => {
  const page = await newPage();
  let busy = true;
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    client.onMessage((frame) => {
      if (busy) void client.close({ code: 1013, reason: "error: overloaded; retry in 1s" });
      else server.send(frame);
    });
  });
  const opened = openAs(page, owner);
  await expect(page.getByRole("status")).toContainText("Many people are connecting");
  busy = false;
  await opened;
  await expect(composer(page)).toBeVisible();
});

/** Inserts older copies of a message, one per second. Signing this many would take minutes. */
function insertHistory(messageId: string, count: number) {
  const sql = `
    WITH original AS (SELECT * FROM ingest.events WHERE id = '\\x${messageId}'),
    head AS (
      UPDATE commitlog.heads h SET seq = h.seq + ${count} FROM original e
      WHERE h.community_id = e.community_id RETURNING h.seq)
    INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at,
      channel_id, kind, size, in_thread, imported, id, pubkey, body)
    SELECT e.community_id, head.seq + 1 - n, ingest.ord(copy.at, copy.id), e.author_key, copy.at,
      now(), e.channel_id, e.kind, length(sent.body), false, true, copy.id, e.pubkey, sent.body
    FROM original e, head, generate_series(1, ${count}) n,
      LATERAL (SELECT decode(lpad(to_hex(n), 64, '0'), 'hex') AS id, e.created_at - n AS at) copy,
      LATERAL (SELECT convert_to((
        (SELECT ingest.unpack(body)::jsonb FROM original) ||
        jsonb_build_object('id', encode(copy.id, 'hex'), 'created_at', copy.at, 'content', n::text)
      )::text, 'UTF8') AS body) sent`;
  expect(psql(sql)).toBe(`INSERT 0 ${count}`);
}

test("a channel with 50,000 messages needs little JavaScript and a bounded DOM", async ({
  owner,
  newPage,
}) => {
  insertHistory(await owner.publish(Kind.Chat, general, "newest"), 50_000);
  const page = await newPage();
  await page.setViewportSize({ width: 1360, height: 500 }); // so that one page does not trigger the next
  await openAs(page, owner);
  await expect(message(page, "newest")).toBeInViewport();

  const scriptBytes = await page.evaluate(() =>
    (performance.getEntriesByType("resource") as PerformanceResourceTiming[])
      .filter(({ name }) => name.endsWith(".js"))
      .reduce((sum, { encodedBodySize }) => sum + encodedBodySize, 0),
  );
  console.log(`first screen: ${scriptBytes} bytes of gzipped JavaScript`);
  expect(scriptBytes).toBeGreaterThan(0);
  expect(scriptBytes).toBeLessThan(455_000);
  // A script that the first one imports costs another round trip.
  const source = await page
    .locator("script[src]")
    .evaluate(async ({ src }: HTMLScriptElement) => (await fetch(src)).text());
  expect(source.match(/\b(from|import)"\.\/[^"]+/g)).toBeNull();

  // Each page is held back until the list is at rest. Measuring new rows moves the position.
  const held: Route[] = [];
  await page.route("**/api/history", (route) => void held.push(route));
  const row = (n: number) => texts(page).getByText(String(n), { exact: true });
  // The first page also has the newest message, and the notice that the channel was created.
  for (let oldest = 48; oldest < 500; oldest += 50) {
    await expect(async () => {
      await page.getByRole("log").evaluate((log) => log.scrollTo(0, 0));
      await expect(row(oldest)).toBeInViewport({ ratio: 1, timeout: 1000 });
      expect(held).toHaveLength(1);
    }).toPass({ timeout: 30_000 });
    await held.pop()?.continue();
    await expect(row(oldest + 1), "the next page loads").toBeAttached();
    await expect(row(oldest), "the position is kept").toBeInViewport();
    const shown = (await texts(page).allTextContents()).map(Number);
    expect(shown.length).toBeLessThan(100);
    expect(shown).toEqual(shown.map((_, i) => Math.max(...shown) - i));
  }
  await page.unroute("**/api/history");
  await button(page, "Jump to latest").click();
  await expect(message(page, "newest")).toBeInViewport();
});
