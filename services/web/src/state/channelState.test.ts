import assert from "node:assert/strict";
import { test } from "node:test";
import type { Subscription } from "../relay/connection";
import { type Event, Kind } from "../relay/events";
import type { ChannelPage } from "../relay/schema";
import { TestClock } from "../relay/testing";
import { ChannelState, withLoaded } from "./channelState";
import { fakeEvent, heldRequests, settle } from "./testing";

const metadata = (id: string, name = id, createdAt = 1) =>
  fakeEvent(`${id} ${name}`, {
    kind: Kind.ChannelMetadata,
    created_at: createdAt,
    tags: [
      ["d", id],
      ["name", name],
    ],
  });

const notice = (kind: number, id: string) => fakeEvent(`${kind} ${id}`, { kind, tags: [["h", id]] });

const page = (role: string | undefined, ...ids: string[]): ChannelPage => ({
  channels: ids.map((id) => ({ id, name: id, type: "stream", member_count: 1, role })),
});

function setUp() {
  const clock = new TestClock();
  const lists = heldRequests<unknown, ChannelPage>();
  const queries = heldRequests<unknown, Event[]>();
  const subscriptions: Subscription[] = [];
  const state = new ChannelState({
    clock,
    me: () => "me",
    list: lists.send,
    query: queries.send,
    subscribe: (subscription) => subscriptions.push(subscription),
  });
  /** Starts the latest subscription with stored events. */
  const deliver = async (...events: Event[]) => {
    for (const event of events) subscriptions.at(-1)?.onEvent(event);
    subscriptions.at(-1)?.onStart?.();
    await settle();
  };
  const start = async (...ids: string[]) => {
    state.start([]);
    await settle();
    await lists.take().answer(page("member", ...ids));
    await deliver(...ids.map((id) => metadata(id)));
  };
  const joined = () => state.store.getState().joined?.map(({ name }) => name);
  const channel = (id: string) => state.store.getState().byId.get(id);
  return { clock, lists, queries, subscriptions, state, deliver, start, joined, channel };
}

test("an overtaken list does not restore a membership", async () => {
  const { lists, state, start, joined } = setUp();
  await start("a");
  void state.loadMemberships(["a"]);
  void state.loadMemberships(["a"]);
  const beforeLeaving = lists.take();
  await lists.take().answer(page(undefined, "a"));
  await beforeLeaving.answer(page("member", "a"));
  assert.deepEqual(joined(), []);
});

for (const [title, first, second, expected] of [
  ["hide a channel that the user has regained", [], [metadata("a")], "a"],
  ["reveal a channel that the user has lost", [metadata("a")], [], undefined],
  ["undo a rename within the same second", [metadata("a", "old")], [metadata("a", "new")], "new"],
] as const) {
  test(`an overtaken response does not ${title}`, async () => {
    const { clock, queries, state, start, channel } = setUp();
    await start("a");
    for (const kind of [Kind.MemberRemoved, Kind.MemberAdded]) {
      state.receiveNotice(notice(kind, "a"));
      await clock.advance(0);
    }
    const overtaken = queries.take();
    await queries.take().answer([...second]);
    await overtaken.answer([...first]);
    assert.equal(channel("a")?.name, expected);
  });
}

test("after losing a channel, the others stay followed, even if their reload fails at first", async () => {
  const { clock, queries, subscriptions, start, deliver, joined } = setUp();
  await start("a", "b");
  subscriptions[0]?.onRevoked?.();
  await queries.take().fail();
  await clock.advance(1000);
  await queries.take().answer([metadata("b")]);
  await deliver(metadata("b", "renamed", 2));
  assert.deepEqual(subscriptions[1]?.filters[0]?.["#h"], ["b"]);
  assert.deepEqual(joined(), ["renamed"]);
});

test("the start uses the preloaded list and the subscription that was opened ahead", async () => {
  const { lists, subscriptions, state, deliver, joined } = setUp();
  void state.follow(["a", "left"]);
  state.preload();
  state.start([notice(Kind.MemberAdded, "a"), notice(Kind.MemberRemoved, "left")]);
  await lists.take().answer(page("member", "a"));
  assert.equal(joined(), undefined, "the metadata is still on its way");
  await deliver(metadata("a"), metadata("left"));
  assert.deepEqual([joined(), lists.requests.length, subscriptions.length], [["a"], 0, 1]);
});

test("the start asks again if the preloaded list has missed a change", async () => {
  const { lists, state, deliver, joined } = setUp();
  state.preload();
  state.start([notice(Kind.MemberAdded, "b")]);
  await lists.take().answer(page("member", "a"));
  await lists.take().answer(page("member", "a", "b"));
  await deliver(metadata("a"), metadata("b"));
  assert.deepEqual(joined(), ["a", "b"]);
});

test("a channel that was followed ahead, and that the user has left, can still be opened", async () => {
  const { clock, lists, state, deliver, channel } = setUp();
  void state.follow(["left"]);
  await deliver(metadata("left"));
  state.want("left");
  state.want("left");
  await clock.advance(0);
  await lists.take().answer(page(undefined, "left"));
  assert.deepEqual([channel("left")?.joined, lists.requests.length], [false, 0]);
});

test("a system channel can be opened, but no list has it", async () => {
  const { lists, state, deliver, joined, channel } = setUp();
  const system = metadata("config");
  system.tags.push(["t", "system"]);
  state.start([]);
  await settle();
  await lists.take().answer(page("member", "a", "config"));
  await deliver(metadata("a"), system);
  assert.equal(channel("config")?.joined, true);
  assert.deepEqual(joined(), ["a"]);
  assert.deepEqual(withLoaded([], state.store.getState().byId), [channel("a")]);
});
