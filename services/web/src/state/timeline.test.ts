import assert from "node:assert/strict";
import { test } from "node:test";
import { Kind, threadSummaryKind } from "../relay/events";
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

test("the later summary of a thread wins, whether it came live or in a page", () => {
  const tags = [
    ["h", "a"],
    ["e", "root"],
  ];
  const live = fakeEvent("live", {
    kind: threadSummaryKind,
    tags,
    created_at: 5,
    content: '{"descendant_count":2}',
  });
  for (const version of [4, 6]) {
    const page = [{ root: "root", replies: 1, last_reply_at: 1, participants: [], version }];
    const liveFirst = applyEvents(applyEvents(emptyTimeline, [live]), [], page);
    assert.equal(liveFirst.threads.get("root")?.replies, version > 5 ? 1 : 2);
    assert.deepEqual(applyEvents(applyEvents(emptyTimeline, [], page), [live]), liveFirst);
  }
});
