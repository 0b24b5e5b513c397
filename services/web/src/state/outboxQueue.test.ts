import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { getEventHash } from "nostr-tools/pure";
import type { Claims } from "../relay/claims";
import { type Event, Kind, tagValue, tagValues } from "../relay/events";
import { sleep } from "../relay/retry";
import { TestClock, TestRelay } from "../relay/testing";
import type { Clock } from "../relay/timers";
import { type Entry, keyPrefix, OutboxQueue } from "./outboxQueue";
import { fakeEvent } from "./testing";

const me = "a".repeat(64);

/** A browser profile with its relay. A message's lookup is the key that it mentions. */
class Device {
  readonly clock = new TestClock();
  readonly relay = new TestRelay(this.clock);
  lookupsFail = false;
  signerFails = false;
  storageIsFull = false;
  /** How long a write to local storage takes to reach another tab. */
  propagationMs = 20;
  readonly #claimed = new Map<string, Event | null>();
  readonly #storageListeners = new Map<object, () => void>();
  readonly writes: { tab?: object; at: number; key: string; value?: string }[] = [];

  /** The texts that the relay has stored. */
  stored = () => this.relay.log.map(({ content }) => content);

  /** Closing or stalling a tab stops its callbacks, so its work stops wherever it has got to. */
  openTab() {
    let isOpen = true;
    /** A stalled tab runs its callbacks late, and before it sees what other tabs have written meanwhile. */
    let stall: { since: number; callbacks: (() => void)[] } | undefined;
    let blind = { since: 0, until: 0 };
    const run = (callback: () => void) => (stall ? stall.callbacks.push(callback) : isOpen && callback());
    const clock: Clock = {
      now: this.clock.now,
      after: (delayMs, action) => {
        let isCanceled = false;
        const cancel = this.clock.after(delayMs, () => run(() => isCanceled || action()));
        return () => {
          isCanceled = true;
          cancel();
        };
      },
    };
    const connection = this.relay.connection(clock);
    const storage = this.#storage(
      () => (clock.now() < blind.until ? blind.since : clock.now()),
      () => run(outbox.flush),
    );
    const submitted: string[] = [];
    const outbox = new OutboxQueue<string>({
      clock,
      storage,
      claims: this.#claims(clock),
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
      submit: (event) => {
        submitted.push(event.content);
        return new Promise((...settle) => connection.submit(event).then(...whileOpen(settle)));
      },
      recentRows: () => [],
      onAccepted: () => {},
    });
    const whileOpen = (callbacks: ((value: unknown) => void)[]) =>
      callbacks.map((callback) => (value: unknown) => run(() => callback(value)));
    outbox.restore();
    outbox.takeOver();
    connection.onOnline(() => run(outbox.flush));
    connection.subscribe({ filters: [{}], onEvent: () => {} });
    connection.start();
    return {
      connection,
      outbox,
      submitted,
      stall: () => {
        stall ??= { since: clock.now(), callbacks: [] };
      },
      resume: () => {
        if (!stall) return;
        const { since, callbacks } = stall;
        stall = undefined;
        blind = { since, until: clock.now() + this.propagationMs };
        callbacks.forEach(run);
        clock.after(this.propagationMs, outbox.flush);
      },
      entries: () => outbox.reload(),
      say: (content: string, lookup?: string, channel = "a") =>
        outbox.add({ channel, kind: Kind.Chat, content, tags: [], lookup }),
      close: () => {
        isOpen = false;
        connection.goOffline();
      },
    };
  }

  #claims(clock: Clock): Claims {
    return {
      claim: async ({ key, version }, event) => {
        await sleep(this.relay.delayMs(), clock);
        if (!this.#claimed.has(key + version)) this.#claimed.set(key + version, event);
        const first = this.#claimed.get(key + version) ?? null;
        await sleep(this.relay.delayMs(), clock);
        return first;
      },
      close: ({ key, version }) =>
        clock.after(this.relay.delayMs(), () => {
          for (let i = 0; i <= version; i++) this.#claimed.set(key + i, null);
        }),
    };
  }

  /** seenUntil returns the time up to which the tab has received the other tabs' writes. */
  #storage(seenUntil: () => number, onChange: () => void) {
    const tab = {};
    this.#storageListeners.set(tab, onChange);
    const write = (key: string, value?: string) => {
      if (value && this.storageIsFull) throw new Error("QuotaExceededError");
      this.writes.push({ tab, at: this.clock.now(), key, value });
      for (const [other, listener] of this.#storageListeners)
        if (other !== tab && key.startsWith(keyPrefix)) this.clock.after(this.propagationMs, listener);
      items = read();
    };
    const read = () => {
      const visible = this.writes.filter((w) => w.tab === tab || w.at + this.propagationMs <= seenUntil());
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

for (const direction of ["up", "down"] as const) {
  test(`a message arrives once after 18 minutes on a link that is dead ${direction}stream`, async () => {
    const { device, tab } = await setUp();
    device.relay.socket.dropping[direction] = true;
    tab.say("first");
    tab.say("second");
    await device.clock.advance(1000);
    device.clock.sleep(18 * 60_000);
    await device.clock.advance(60_000);
    assert.deepEqual([device.stored(), tab.entries()], [["first", "second"], []]);
  });
}

test("a message whose current date is refused is left to the user", async () => {
  const { device, tab, first } = await setUp();
  device.relay.refuse = () => ["invalid: event timestamp too far from server time", "timestamp_out_of_range"];
  tab.say("hello");
  await device.clock.advance(10_000);
  assert.deepEqual([tab.submitted, first().failure?.code], [["hello"], "timestamp_out_of_range"]);
});

test("only one tab sends after two have reconnected, however slow the storage is", async () => {
  const { device, tab } = await setUp();
  device.propagationMs = 2000;
  const other = device.openTab();
  await device.clock.advance(3000);
  device.relay.reachable = false;
  for (const { connection } of [tab, other]) connection.goOffline();
  for (const text of ["one", "two", "three"]) tab.say(text);
  await device.clock.advance(3000);
  device.relay.reachable = true;
  await device.clock.advance(60_000);
  assert.deepEqual([device.stored(), other.submitted], [["one", "two", "three"], []]);
});

for (const outcome of ["sent", "discarded"]) {
  test(`a tab that wakes up does not send a message that another tab has ${outcome}`, async () => {
    const { device, tab } = await setUp();
    device.propagationMs = 500;
    const other = device.openTab();
    await device.clock.advance(1000);
    tab.say("hello", "priya");
    tab.stall();
    await device.clock.advance(1000);
    if (outcome === "discarded") other.outbox.discard(other.entries()[0] as Entry<string>);
    await device.clock.advance(15_000);
    tab.resume();
    await device.clock.advance(15_000);
    assert.deepEqual([device.stored(), tab.entries()], [outcome === "sent" ? ["hello"] : [], []]);
  });
}

test("an upload holds back the later messages of its thread until the user sends them, also after a reload", async () => {
  const { device, tab } = await setUp();
  const message = { channel: "a", kind: Kind.Chat, tags: [] };
  const key = tab.outbox.add({ ...message, content: "slides", missing: ["a.pdf"] });
  tab.say("later");
  tab.outbox.add({ ...message, content: "video", missing: ["b.mp4"] });
  for (const text of ["one", "two", "three"]) tab.say(text);
  tab.outbox.add({ ...message, content: "reply", tags: [["e", "root", "", "reply"]] });
  await device.clock.advance(1000);
  tab.outbox.revise(key, { ...message, content: "slides and link" });
  await device.clock.advance(1000);
  tab.close();
  const next = device.openTab();
  await device.clock.advance(60_000);
  assert.deepEqual(device.stored(), ["reply", "slides and link", "later"]);
  next.outbox.overtake(next.entries()[2] ?? assert.fail());
  await device.clock.advance(1000);
  assert.deepEqual(device.stored().slice(3), ["one", "two"]);
  assert.match(next.entries()[0]?.failure?.message ?? "", /b\.mp4 was interrupted/);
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

test("the unsent messages of an older version are sent in order", async () => {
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
      ...(["reload", "close", "stall", "stall", "resume"] as const),
      ...(["wake", "lookups", "errors", "slow"] as const),
    ),
    /** Selects a channel, a socket or a tab. */
    choice: fc.nat(5),
    thenMs: fc.oneof(fc.nat(150), fc.nat(150), fc.nat(3000), fc.nat(15_000)),
  }),
  { minLength: 20, maxLength: 50 },
);

// To explore further, set SEED and RUNS.
test("each message arrives once, in order and with its tags, whatever fails", async (t) => {
  const run = fc.property(steps, fc.integer({ min: 1, max: 2 ** 30 }), async (steps, seed) => {
    let state = seed;
    Math.random = () => {
      state = (state * 48271) % 2147483647;
      return state / 2147483647;
    };
    const device = new Device();
    const { clock, relay } = device;
    device.propagationMs = [20, 300, 3000][seed % 3] as number;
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
    const tabs = [device.openTab(), device.openTab()];
    let lastUsed = tabs[0];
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
        tab.resume();
        // Messages from different tabs have an order only if the second tab has seen the first message.
        if (tab !== lastUsed) await clock.advance(device.propagationMs);
        lastUsed = tab;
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
        await clock.advance(device.propagationMs);
        tabs[tabs.indexOf(tab)] = device.openTab();
      } else if (action === "close") {
        if (tabs.length === 1) tabs.push(device.openTab());
        else tabs.splice(tabs.indexOf(tab), 1)[0]?.close();
      } else if (action === "stall" || action === "resume") {
        tab[action]();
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
    // One tab must finish the work, even if the other stays stalled.
    tabs[0]?.resume();
    await clock.advance(120_000);
    assert.equal(relay.log.length, written.length);
    for (const tab of tabs) tab.resume();
    await clock.advance(120_000);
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
    endOnFailure: true,
  });
});
