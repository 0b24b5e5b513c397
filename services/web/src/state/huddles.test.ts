import assert from "node:assert/strict";
import { test } from "node:test";
import { type Event, Kind } from "../relay/events";
import type { Huddle } from "../relay/schema";
import { applyHuddleEvent, largestHuddle } from "./huddles";

function event(kind: number, id: string, pubkey = "", admission = pubkey) {
  const content = JSON.stringify({ ephemeral_channel_id: id, admission_id: admission });
  return { kind, content, tags: [["p", pubkey]] } as Event;
}

const log = [
  event(Kind.HuddleStarted, "a"),
  event(Kind.HuddleJoined, "a", "ann"),
  event(Kind.HuddleStarted, "b"),
  event(Kind.HuddleJoined, "b", "bob", "laptop"),
  event(Kind.HuddleJoined, "b", "bob", "phone"),
  event(Kind.HuddleJoined, "b", "cy"),
  event(Kind.HuddleLeft, "b", "bob", "laptop"),
  event(Kind.HuddleEnded, "a"),
  event(Kind.HuddleLeft, "a", "ann"),
];

const replay = (huddles: Huddle[], events: Event[]) => events.reduce(applyHuddleEvent, huddles);

test("a page and the events that overlap it give the same huddles, wherever they meet", () => {
  for (let page = 0; page <= log.length; page++)
    for (let first = 0; first <= page; first++)
      assert.deepEqual(replay(replay([], log.slice(0, page)), log.slice(first)), [
        { id: "b", peers: { phone: "bob", cy: "cy" } },
      ]);
});

test("the largest huddle counts people instead of their devices", () => {
  const huddles = replay([], [...log.slice(0, 5), event(Kind.HuddleJoined, "a", "dee")]);
  assert.deepEqual(largestHuddle(huddles), { id: "a", participants: ["ann", "dee"] });
});
