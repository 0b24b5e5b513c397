import assert from "node:assert/strict";
import { test } from "node:test";
import { type Event, Kind, threadSummaryKind } from "../relay/events";
import { type Order, rankPosts } from "./ranking";
import { deletionOf, fakeEvent } from "./testing";

const posts = ["old", "middle", "new"].map((id, created_at) =>
  fakeEvent(id, { kind: Kind.ForumPost, created_at }),
);
const about = (target: string) => [
  ["h", "a"],
  ["e", target],
];
const vote = (pubkey: string, target: string, content: string, created_at = 5) =>
  fakeEvent(pubkey + content + target, {
    kind: Kind.ForumVote,
    pubkey,
    content,
    created_at,
    tags: about(target),
  });
const ranked = (order: Order, ...events: Event[]) =>
  rankPosts([...posts, ...events], [], order).map(({ post }) => post.id);

test("a reply moves its post to the top of the activity", () => {
  const content = JSON.stringify({ descendant_count: 1, last_reply_at: 9 });
  const summary = fakeEvent("summary", { kind: threadSummaryKind, content, tags: about("old") });
  assert.deepEqual(ranked("activity", summary), ["old", "new", "middle"]);
});

test("only a person's latest vote counts, unless it was withdrawn", () => {
  const votes = [vote("ann", "old", "+"), vote("bo", "new", "-", 7), vote("bo", "new", "+", 6)];
  assert.deepEqual(ranked("votes", ...votes), ["old", "middle", "new"]);
  assert.deepEqual(ranked("votes", ...votes, deletionOf("ann+old")), ["middle", "old", "new"]);
});

test("a post is listed once, until it is deleted", () => {
  assert.deepEqual(ranked("votes", ...posts, deletionOf("middle")), ["new", "old"]);
});
