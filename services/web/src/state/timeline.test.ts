import assert from "node:assert/strict";
import { test } from "node:test";
import { Kind } from "../relay/events";
import { deletionOf, fakeEvent } from "./testing";
import { applyEvents, emptyTimeline, prune } from "./timeline";

const reactionTo = (id: string) => fakeEvent(`like ${id}`, { kind: Kind.Reaction, tags: [["e", id]] });

test("events can be applied repeatedly and in any order", () => {
  const events = [
    reactionTo("1"),
    fakeEvent("edit", { kind: Kind.MessageEdit, tags: [["e", "1"]] }),
    deletionOf("like 1"),
  ];
  assert.deepEqual(
    applyEvents(emptyTimeline, [...events, ...events].reverse()),
    applyEvents(emptyTimeline, events),
  );
});

test("pruning bounds a timeline, keeps the annotations of its rows, and restores nothing", () => {
  const reactions = Array.from({ length: 3000 }, (_, i) => reactionTo(String(i)));
  const deletions = reactions.slice(1).map(({ id }) => deletionOf(id));
  const full = applyEvents(emptyTimeline, [...reactions, ...deletions]);
  const pruned = prune(full, () => [fakeEvent("0"), fakeEvent("1")]);
  assert.ok(pruned.annotations.size + pruned.deleted.size < 2100);
  assert.deepEqual(pruned.annotations.get("0"), [reactions[0]]);
  assert.deepEqual(pruned.annotations.get("1"), []);
});
