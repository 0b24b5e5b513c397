import assert from "node:assert/strict";
import { test } from "node:test";
import type { Filter } from "nostr-tools/filter";
import { type Event, Kind } from "../relay/events";
import { TestClock } from "../relay/testing";
import { CardState, maxPerRequest } from "./cardState";
import { deletionOf, fakeEvent, heldRequests } from "./testing";

const editOf = (target: string, content: string, created_at = 1) =>
  fakeEvent(content, { kind: Kind.MessageEdit, content, created_at, tags: [["e", target]] });

async function holding(...ids: string[]) {
  const clock = new TestClock();
  const relay = heldRequests<Filter[], Event[]>();
  const state = new CardState({
    clock,
    query: (...filters) => relay.send(filters),
    isWatched: (h) => h === "watched",
  });
  const shown = (id: string) => {
    const loaded = state.store.getState().get(id);
    return typeof loaded === "object" ? (loaded.edit ?? loaded.message).id : loaded;
  };
  for (const id of ids) state.hold(id);
  await clock.advance(0);
  return { clock, relay, state, shown };
}

test("cards share one request, and are forgotten with their last holder", async () => {
  const { clock, relay, state, shown } = await holding("a", "b", "a");
  await relay
    .take()
    .answer([fakeEvent("a"), editOf("a", "new", 2), editOf("a", "old"), editOf("b", "orphan")]);
  assert.deepEqual([shown("a"), shown("b")], ["new", "missing"]);
  state.release("a");
  state.release("b");
  state.hold("a");
  await clock.advance(0);
  assert.deepEqual([shown("a"), shown("b"), relay.requests.length], ["new", undefined, 0]);
  state.refresh();
  await clock.advance(0);
  await relay.take().answer([]);
  assert.equal(shown("a"), "missing");
});

test("a slow response undoes neither a deletion nor an edit", async () => {
  const { clock, relay, state, shown } = await holding("a", "b");
  const slow = relay.take();
  state.receive(deletionOf("a"));
  state.receive(editOf("b", "new"));
  await clock.advance(0);
  await relay.take().answer([fakeEvent("b"), editOf("b", "new")]);
  await slow.answer([fakeEvent("a"), fakeEvent("b")]);
  assert.deepEqual([shown("a"), shown("b")], ["missing", "new"]);
  state.receive(deletionOf("new"));
  await clock.advance(0);
  await relay.take().answer([fakeEvent("b")]);
  assert.equal(shown("b"), "b");
});

test("many edits of one message do not hide the edit of another", async () => {
  const { relay, shown } = await holding("a", "b");
  const edits = Array.from({ length: maxPerRequest }, (_, n) => editOf("a", `edit ${n}`, n));
  await relay.take().answer([fakeEvent("a"), fakeEvent("b"), ...edits]);
  assert.equal(shown("b"), undefined);
  await relay.take().answer([editOf("b", "corrected")]);
  assert.equal(shown("b"), "corrected");
});

test("a failed request is no missing message, and is repeated", async () => {
  const { clock, relay, shown } = await holding("a");
  await relay.take().fail();
  assert.equal(shown("a"), "failed");
  await clock.advance(1000);
  await relay.take().answer([fakeEvent("a")]);
  assert.equal(shown("a"), "a");
});

const inWatched = [["h", "watched"]];

for (const [name, change] of Object.entries<(state: CardState) => void>({
  "an edit": (state) => state.receive(editOf("a", "new")),
  "a deletion": (state) => state.receive(deletionOf("a")),
  "a notice": (state) => state.receive(fakeEvent("notice", { kind: Kind.HistoryChanged, tags: inWatched })),
  "a refresh": (state) => state.refresh(),
})) {
  test(`a released card of a watched channel needs no request, until ${name}`, async () => {
    const { clock, relay, state, shown } = await holding("a");
    await relay.take().answer([fakeEvent("a", { tags: inWatched })]);
    state.release("a");
    state.hold("a");
    await clock.advance(0);
    assert.deepEqual([shown("a"), relay.requests.length], ["a", 0]);
    state.release("a");
    change(state);
    await clock.advance(0);
    assert.deepEqual([shown("a"), relay.requests.length], [undefined, 0]);
  });
}
