import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { getEventHash } from "nostr-tools/pure";
import { type Event, Kind, tagValue, tagValues } from "../relay/events";
import { sleep } from "../relay/retry";
import { TestClock, TestRelay } from "../relay/testing";
import type { Clock } from "../relay/timers";
import { type Entry, OutboxQueue } from "./outboxQueue";
import { fakeEvent } from "./testing";

const me = "a".repeat(64);
/** How long a write to local storage takes to reach another tab. */
const propagationMs = 20;

/** A browser profile with its relay. A message's lookup is the key that it mentions. */
class Device {
  readonly clock = new TestClock();
  readonly relay = new TestRelay(this.clock);
  lookupsFail = false;
  signerFails = false;
  storageIsFull = false;
  readonly writes: { tab?: object; at: number; key: string; value?: string }[] = [];

  /** The texts that the relay has stored. */
  stored = () => this.relay.log.map(({ content }) => content);

  /** Closing a tab stops its timers, so its work stops wherever it has got to. */
  openTab() {
    let isOpen = true;
    const clock: Clock = {
      now: this.clock.now,
      after: (delayMs, action) => this.clock.after(delayMs, () => isOpen && action()),
    };
    const connection = this.relay.connection(clock);
    const storage = this.#storage();
    const outbox = new OutboxQueue<string>({
      clock,
      storage,
      me: () => me,
      now: () => Math.floor(clock.now() / 1000),
      isOnline: connection.isOnline,
      lookUp: async (person) => {
        await sleep(3 * this.relay.delayMs(), clock);
        if (this.lookupsFail) throw new Error("The relay cannot be reached.");
        return [["p", person]];
      },
      sign: async (template) => {
        await sleep(this.relay.delayMs(), clock);
        if (this.signerFails) throw new Error("The user declined.");
        return { ...template, pubkey: me, id: getEventHash({ ...template, pubkey: me }), sig: "signed" };
      },
      submit: (event) => new Promise((...settle) => connection.submit(event).then(...whileOpen(settle))),
      recentRows: () => [],
      onAccepted: () => {},
    });
    const whileOpen = (callbacks: ((value: unknown) => void)[]) =>
      callbacks.map((callback) => (value: unknown) => isOpen && callback(value));
    outbox.restore();
    connection.onOnline(() => isOpen && outbox.flush());
    connection.subscribe({ filters: [{}], onEvent: () => {} });
    connection.start();
    return {
      connection,
      outbox,
      entries: () => outbox.reload(),
      say: (content: string, lookup?: string, channel = "a") =>
        outbox.add({ channel, kind: Kind.Chat, content, tags: [], lookup }),
      close: () => {
        isOpen = false;
        connection.goOffline();
      },
    };
  }

  #storage() {
    const tab = {};
    const write = (key: string, value?: string) => {
      if (value && this.storageIsFull) throw new Error("QuotaExceededError");
      this.writes.push({ tab, at: this.clock.now(), key, value });
      items = read();
    };
    const read = () => {
      const visible = this.writes.filter((w) => w.tab === tab || w.at + propagationMs <= this.clock.now());
      return [...new Map(visible.map(({ key, value }) => [key, value]))].filter(([, value]) => value);
    };
    let items = read();
    return () => {
      items = read();
      return {
        length: items.length,
        key: (i: number) => items[i]?.[0] ?? null,
        getItem: (key: string) => items.find(([other]) => other === key)?.[1] ?? null,
        setItem: write,
        removeItem: write,
      };
    };
  }
}

async function setUp() {
  const device = new Device();
  const tab = device.openTab();
  await device.clock.advance(100);
  return { device, tab, first: () => tab.entries()[0] as Entry<string> };
}

test("a message is stored and shown before its names are looked up", async () => {
  const { device, tab } = await setUp();
  tab.say("@Priya urgent", "priya");
  assert.equal(tab.outbox.store.getState().entries[0]?.event.content, "@Priya urgent");
  tab.close();
  await device.clock.advance(100);
  device.openTab();
  await device.clock.advance(1000);
  assert.deepEqual(
    device.relay.log.map((event) => tagValues(event, "p")),
    [["priya"]],
  );
});

test("a failed lookup holds back only its channel, until it succeeds or the user skips it", async () => {
  const { device, tab, first } = await setUp();
  device.lookupsFail = true;
  tab.say("skipped", "priya");
  tab.say("mention", "priya");
  tab.say("next");
  tab.say("elsewhere", undefined, "b");
  await device.clock.advance(60_000);
  assert.deepEqual(device.stored(), ["elsewhere"]);
  assert.deepEqual(tab.outbox.store.getState().stalled, [first().key]);
  tab.outbox.skipLookup(first());
  await device.clock.advance(1000);
  device.lookupsFail = false;
  await device.clock.advance(15_000);
  assert.deepEqual(device.stored(), ["elsewhere", "skipped", "mention", "next"]);
  assert.deepEqual(
    device.relay.log.map((event) => tagValue(event, "p")),
    ["", "", "priya", ""],
  );
});

test("a refused message holds back those written before the refusal, also after a reload", async () => {
  const { device, tab } = await setUp();
  device.relay.refuse = ({ content }) => (content === "first" ? ["blocked: timed out"] : undefined);
  tab.say("first");
  tab.say("second");
  await device.clock.advance(1000);
  tab.say("written after the refusal");
  await device.clock.advance(1000);
  tab.close();
  device.relay.refuse = () => undefined;
  const { outbox, entries } = device.openTab();
  await device.clock.advance(1000);
  assert.deepEqual(device.stored(), ["written after the refusal"]);
  assert.equal(entries()[0]?.failure?.message, "blocked: timed out");
  outbox.retry(entries()[0] as Entry<string>);
  await device.clock.advance(1000);
  assert.deepEqual(device.stored().slice(1), ["first", "second"]);
});

test("a message that the signer declines is kept until the user discards it", async () => {
  const { device, tab, first } = await setUp();
  device.signerFails = true;
  tab.say("declined");
  tab.say("next");
  await device.clock.advance(1000);
  device.signerFails = false;
  assert.equal(first().failure?.message, "The user declined.");
  tab.outbox.discard(first());
  await device.clock.advance(1000);
  assert.deepEqual(device.stored(), ["next"]);
});

test("a message that is discarded during its lookup is not sent", async () => {
  const { device, tab, first } = await setUp();
  tab.say("regretted", "priya");
  tab.outbox.discard(first());
  await device.clock.advance(1000);
  assert.deepEqual([device.stored(), tab.entries()], [[], []]);
});

test("a full storage refuses the message at once", async () => {
  const { device, tab } = await setUp();
  device.storageIsFull = true;
  assert.throws(() => tab.say("hello"), /storage is full/);
  assert.deepEqual(tab.entries(), []);
});

test("a message that was deleted while its acknowledgment was lost does not come back", async () => {
  const { device, tab, first } = await setUp();
  device.relay.socket.dropping.down = true;
  tab.say("deleted");
  await device.clock.advance(1000);
  assert.equal(device.relay.log.splice(0).length, 1);
  device.clock.sleep(3_600_000);
  await device.clock.advance(60_000);
  assert.deepEqual([device.stored(), first().failure?.code], [[], "timestamp_out_of_range"]);
});

for (const hours of [1, 25]) {
  test(`a message that has waited offline for ${hours} hours needs the user only after a day`, async () => {
    const { device, tab, first } = await setUp();
    tab.connection.goOffline();
    tab.say("hello");
    device.clock.sleep(hours * 3_600_000);
    await device.clock.advance(2000);
    if (hours > 24) {
      assert.deepEqual(device.stored(), []);
      tab.outbox.retry(first());
      await device.clock.advance(1000);
    }
    assert.deepEqual(device.stored(), ["hello"]);
  });
}

test("the unsent messages of version 0.5.0 are sent in order", async () => {
  const device = new Device();
  for (const [content, age] of [
    ["second", 60],
    ["first", 120],
  ] as const) {
    const event = fakeEvent(content, { content, sig: "signed", created_at: device.clock.now() / 1000 - age });
    device.writes.push({ at: 0, key: `outbox:${content}`, value: JSON.stringify(event) });
  }
  device.writes.push({ at: 0, key: "outbox:damaged", value: "{" });
  const tab = device.openTab();
  await device.clock.advance(1000);
  assert.deepEqual([device.stored(), tab.entries()], [["first", "second"], []]);
});

const steps = fc.array(
  fc.record({
    action: fc.constantFrom(
      ...(["say", "say", "say", "mention", "mention", "mention"] as const),
      ...(["cut", "drop requests", "drop responses", "drop both", "tunnel"] as const),
      ...(["reload", "second tab", "wake", "lookups", "errors", "slow"] as const),
    ),
    /** Selects a channel, a socket or a tab. */
    choice: fc.nat(5),
    thenMs: fc.oneof(fc.nat(150), fc.nat(3000)),
  }),
  { minLength: 20, maxLength: 50 },
);

// To explore further, set SEED and RUNS.
test("each message arrives once, in order and with its tags, whatever fails", async (t) => {
  const run = fc.asyncProperty(steps, fc.integer({ min: 1, max: 2 ** 30 }), async (steps, seed) => {
    let state = seed;
    Math.random = () => {
      state = (state * 48271) % 2147483647;
      return state / 2147483647;
    };
    const device = new Device();
    const { clock, relay } = device;
    let maxDelayMs = 20;
    let errorRate = 0;
    relay.delayMs = () => Math.ceil(Math.random() * maxDelayMs);
    // An error can also follow the commit.
    relay.refuse = (event) => {
      if (Math.random() >= errorRate) return;
      if (event.sig && Math.random() < 0.5 && !relay.log.some(({ id }) => id === event.id))
        relay.store(event);
      return ["error: unavailable"];
    };
    const reader = relay.connection();
    const received = new Map<string, Event>();
    reader.subscribe({ filters: [{}], onEvent: (event) => received.set(event.id, event) });
    reader.start();
    const tabs = [device.openTab()];
    const written: string[][] = [];

    for (const { action, choice, thenMs } of steps) {
      const open = relay.sockets.filter(({ closed }) => !closed);
      const socket = open[choice % open.length];
      const tab = tabs[choice % tabs.length] as (typeof tabs)[number];
      if (action === "say" || action === "mention") {
        const message = [
          choice < 4 ? "a" : "b",
          `text ${written.length}`,
          action === "say" ? "" : "priya",
        ] as const;
        await clock.advance(propagationMs); // nobody changes tabs faster
        tab.say(message[1], message[2] || undefined, message[0]);
        written.push([...message]);
      } else if (action === "cut") {
        socket?.cut();
      } else if (action.startsWith("drop") && socket) {
        socket.dropping.up ||= action !== "drop responses";
        socket.dropping.down ||= action !== "drop requests";
      } else if (action === "tunnel") {
        for (const socket of open) socket.dropping = { up: true, down: true };
        await clock.advance(2 * maxDelayMs);
        clock.sleep(choice * 7 * 60_000);
      } else if (action === "reload") {
        tab.close();
        await clock.advance(2 * propagationMs);
        tabs[tabs.indexOf(tab)] = device.openTab();
      } else if (action === "second tab" && tabs.length === 1) {
        tabs.push(device.openTab());
      } else if (action === "wake") {
        for (const { connection } of tabs) connection.wake();
      } else if (action === "lookups") {
        device.lookupsFail = !device.lookupsFail;
      } else if (action === "errors") {
        errorRate = choice / 10;
      } else if (action === "slow") {
        maxDelayMs = 1 + choice * 200;
      }
      await clock.advance(thenMs);
    }

    device.lookupsFail = false;
    errorRate = 0;
    maxDelayMs = 20;
    await clock.advance(120_000);
    // The user retries the messages that were on their way for so long that they need a new date.
    const [{ outbox }] = tabs as [(typeof tabs)[number]];
    for (const entry of outbox.reload().filter(({ failure }) => failure)) {
      assert.equal(entry.failure?.code, "timestamp_out_of_range");
      outbox.retry(entry);
    }
    await clock.advance(60_000);
    const byChannel = (messages: string[][]) => messages.toSorted(([a = ""], [b = ""]) => a.localeCompare(b));
    for (const events of [relay.log, [...received.values()]]) {
      const arrived = events.map((event) => [tagValue(event, "h"), event.content, tagValue(event, "p")]);
      assert.deepEqual(byChannel(arrived), byChannel(written));
    }
    for (const tab of tabs) assert.deepEqual(tab.entries(), []);
  });
  const { random } = Math;
  t.after(() => Object.assign(Math, { random }));
  await fc.assert(run, {
    seed: Number(process.env.SEED ?? 1),
    numRuns: Number(process.env.RUNS ?? 150),
    includeErrorInReport: true,
    endOnFailure: true,
  });
});
