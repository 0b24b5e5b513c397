import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeEvent } from "../state/testing";
import { batch } from "./batch";
import { type Connection, type Environment, maxQueuedFrames, probeTimeoutMs } from "./connection";
import { Rejection } from "./errors";
import type { Event } from "./events";
import { TestClock, TestRelay } from "./testing";

/** Returns a started connection with one subscription, which records what happens to it in seen. */
async function setUp(overrides?: Partial<Environment>) {
  const clock = new TestClock();
  const relay = new TestRelay(clock);
  const connection = relay.connection(clock, overrides);
  const seen: string[] = [];
  connection.subscribe({
    filters: [{}],
    onEvent: ({ id }) => seen.push(id),
    onStart: () => seen.push("start"),
    onGap: () => seen.push("gap"),
    onRevoked: () => seen.push("revoked"),
  });
  connection.start();
  await clock.advance(100);
  const status = () => connection.store.getState().status;
  const kill = () => Object.assign(relay.socket.dropping, { up: true, down: true });
  return { clock, relay, connection, seen, status, kill };
}

test("a reconnect resumes from the cursor, before other work", async () => {
  const { clock, relay, connection, seen, status } = await setUp();
  connection.onOnline(() => seen.push("online"));
  relay.socket.cut();
  assert.equal(status(), "offline");
  relay.store(fakeEvent("missed"));
  await clock.advance(1000);
  assert.deepEqual(seen, ["start", "missed", "online"]);
});

test("a read mark ends with its answer, its refusal or its connection", async () => {
  const { clock, relay, connection } = await setUp();
  const outcome = (end: (id: unknown) => void) => {
    const result = connection.markRead({ marks: [] }).then(
      () => "saved",
      (error: Error) => error.constructor.name,
    );
    return clock.advance(50).then(() => {
      end(relay.frames.findLast(([label]) => label === "READ")?.[1]);
      return result;
    });
  };
  const answer = (...frame: unknown[]) =>
    relay.socket.onmessage?.call(
      {} as WebSocket,
      new MessageEvent("message", { data: JSON.stringify(frame) }),
    );
  assert.equal(await outcome((id) => answer("READ", id)), "saved");
  assert.equal(await outcome((id) => answer("CLOSED", id, "invalid: no")), "Rejection");
  assert.equal(await outcome(() => relay.socket.cut()), "RelayError");
});

test("a new session gets a new socket at once, and its subscriptions resume", async () => {
  const { clock, relay, connection, seen } = await setUp();
  const first = relay.socket;
  connection.logInAgain();
  assert.notEqual(relay.socket, first);
  relay.store(fakeEvent("missed"));
  void connection.untilOnline().then(() => seen.push(`online: ${connection.isOnline()}`));
  await clock.advance(100);
  assert.deepEqual(seen.toSorted(), ["missed", "online: true", "start"]);
});

test("a subscription starts over after a long absence", async () => {
  const { clock, relay, seen } = await setUp();
  relay.socket.cut();
  clock.sleep(16 * 60_000);
  await clock.advance(1000);
  assert.deepEqual(seen, ["start", "gap", "start"]);
});

test("a dead socket is replaced within seconds of waking, however often the device wakes", async () => {
  const { clock, relay, connection, seen, kill } = await setUp();
  kill();
  relay.store(fakeEvent("missed"));
  for (let i = 0; i < 6; i++) {
    connection.wake();
    await clock.advance(1000);
  }
  assert.deepEqual(seen, ["start", "missed"]);
});

test("a dead socket is replaced within seconds after a sleep that no event reports", async () => {
  const { clock, relay, seen, kill } = await setUp();
  kill();
  relay.store(fakeEvent("missed"));
  clock.sleep(5 * 60_000);
  await clock.advance(8000);
  assert.deepEqual(seen, ["start", "missed"]);
});

test("a healthy socket is kept, and is probed only on waking", async () => {
  const { clock, relay, connection } = await setUp();
  await clock.advance(10 * 60_000);
  connection.wake();
  await clock.advance(2 * probeTimeoutMs);
  assert.equal(relay.sockets.length, 1);
  assert.equal(relay.frames.filter(([, id]) => id === "probe").length, 1);
});

test("waking cuts short a backoff, and an attempt that hangs", async () => {
  const { clock, relay, connection, status } = await setUp();
  relay.reachable = false;
  relay.socket.cut();
  await clock.advance(1000);
  relay.reachable = true;
  connection.wake();
  await clock.advance(probeTimeoutMs + 1100);
  assert.equal(status(), "online");

  relay.socket.cut();
  connection.wake();
  await clock.advance(50);
  assert.equal(status(), "online");
});

test("waking respects the relay's hint and its login queue", async () => {
  const { clock, relay, connection, status } = await setUp();
  relay.socket.cut("error: overloaded; retry in 9s");
  connection.wake();
  await clock.advance(9000);
  assert.deepEqual([status(), relay.sockets.length], ["waiting", 1]);

  const delays = [10, 10, 17_500]; // the challenge, the login and its answer
  relay.delayMs = () => delays.shift() ?? 10;
  await clock.advance(1000);
  connection.wake();
  await clock.advance(18_000);
  assert.deepEqual([status(), relay.sockets.length], ["online", 2]);
});

test("a refused login is final, and a failed login is repeated", async () => {
  const { clock, relay, connection, status } = await setUp();
  const refusals = [["error: try again"], ["blocked: banned", "banned"]];
  relay.refuse = () => refusals.shift();
  relay.socket.cut();
  await clock.advance(60_000);
  connection.wake();
  assert.deepEqual([status(), relay.sockets.length], ["denied", 3]);
});

test("a closed subscription is retried, restarted or dropped, according to the reason", async () => {
  const { clock, relay, seen } = await setUp();
  for (const reason of ["error: lagged", "invalid: cursor expired", "restricted: no"]) {
    relay.socket.reply("CLOSED", "1", reason);
    await clock.advance(1000);
  }
  assert.deepEqual(seen, ["start", "gap", "start", "revoked"]);
  assert.equal(relay.frames.filter(([label]) => label === "REQ").length, 3);
});

test("submit tells a refusal from a lost connection, and answers each call for one event", async () => {
  const { clock, relay, connection, kill } = await setUp();
  const outcome = () => connection.submit(fakeEvent("a")).catch((error) => error instanceof Rejection);
  relay.refuse = () => ["blocked: no"];
  const refused = Promise.all([outcome(), outcome()]);
  await clock.advance(100);
  assert.deepEqual(await refused, [true, true]);
  kill();
  const lost = outcome();
  await clock.advance(20_000);
  assert.equal(await lost, false);
});

test("a socket that is opened ahead logs in only after start, and its failure has no effect", async () => {
  const clock = new TestClock();
  const relay = new TestRelay(clock);
  const connection = relay.connection();
  connection.preconnect();
  relay.socket.cut();
  await clock.advance(60_000);
  assert.deepEqual([connection.store.getState().status, relay.sockets.length], ["connecting", 1]);

  connection.preconnect();
  await clock.advance(100);
  assert.deepEqual(relay.frames, []);
  connection.start();
  await clock.advance(20);
  assert.deepEqual([connection.isOnline(), relay.sockets.length], [true, 2]);
});

/** Subscribes, and returns the number of events that each task has delivered. React renders once per task. */
function burstsOf(connection: Connection) {
  const sizes: number[] = [];
  connection.subscribe({ filters: [{}], onEvent: batch<Event>((events) => sizes.push(events.length)) });
  return sizes;
}

function storeMany(relay: TestRelay, count: number) {
  const ids = Array.from({ length: count }, (_, i) => String(relay.log.length + i));
  for (const id of ids) relay.store(fakeEvent(id));
  return ids;
}

test("a burst of live or missed events is applied in one task, in order", async () => {
  const { clock, relay, connection, seen } = await setUp();
  const bursts = burstsOf(connection);
  await clock.advance(100);
  const live = storeMany(relay, 50);
  await clock.advance(100);
  assert.deepEqual(bursts, [50]);
  relay.socket.cut();
  const missed = storeMany(relay, 300);
  await clock.advance(1000);
  assert.deepEqual(bursts, [50, 300]);
  assert.deepEqual(seen, ["start", ...live, ...missed]);
});

test("the number of waiting frames is limited", async () => {
  const { clock, relay, connection } = await setUp();
  storeMany(relay, maxQueuedFrames + 1);
  await clock.advance(100);
  const bursts = burstsOf(connection);
  await clock.advance(100);
  assert.deepEqual(bursts, [maxQueuedFrames, 1]);
});

test("a hidden page gets events and cursors without a timer", async () => {
  const { clock, relay, connection, seen } = await setUp({ isHidden: () => true });
  relay.delayMs = () => 0;
  relay.store(fakeEvent("alert"));
  await clock.advance(0);
  assert.deepEqual(seen, ["start", "alert"]);
  connection.logInAgain();
  await clock.advance(0);
  assert.deepEqual(relay.frames.at(-1), ["REQ", "1", { cursor: "1" }]);
});

test("waiting events are applied before an acknowledgment, a revocation and a lost connection", async () => {
  const { clock, relay, connection, seen } = await setUp();
  relay.delayMs = () => 0;
  const own = fakeEvent("own", { created_at: clock.now() / 1000 });
  void connection.submit(own).then(() => seen.push("acknowledged"));
  await clock.advance(0);
  relay.store(fakeEvent("before the cut"));
  await clock.advance(0);
  relay.socket.cut();
  assert.equal(seen.at(-1), "before the cut");
  await clock.advance(1000);
  relay.store(fakeEvent("last"));
  relay.socket.reply("CLOSED", "1", "restricted: no");
  await clock.advance(0);
  assert.deepEqual(seen, ["start", "own", "acknowledged", "before the cut", "last", "revoked"]);
});

test("a subscriber's exception does not affect the rest of a burst", async () => {
  const errors: unknown[] = [];
  const { clock, relay, connection, seen } = await setUp({ reportError: (error) => errors.push(error) });
  connection.subscribe({ filters: [{}], onEvent: () => assert.fail() });
  await clock.advance(100);
  const ids = storeMany(relay, 3);
  await clock.advance(100);
  assert.deepEqual([seen, errors.length], [["start", ...ids], 3]);
});
