// The running huddles of a channel. A page lists them, and events change them. See
// services/docs/reference/huddles.md.

import { type Event, Kind, parseObject, tagValue } from "../relay/events";
import type { Huddle } from "../relay/schema";

export const huddleKinds: number[] = [
  Kind.HuddleStarted,
  Kind.HuddleJoined,
  Kind.HuddleLeft,
  Kind.HuddleEnded,
];

/** Applies an event. The huddles may already include it, provided that the later events follow. */
export function applyHuddleEvent(huddles: Huddle[], event: Event): Huddle[] {
  const content = parseObject<{ ephemeral_channel_id: string; admission_id: string }>(event.content);
  const { ephemeral_channel_id: id, admission_id: admission = "" } = content;
  if (typeof id !== "string" || !huddleKinds.includes(event.kind)) return huddles;
  const known = huddles.find((huddle) => huddle.id === id);
  const others = huddles.filter((huddle) => huddle !== known);
  // The departures from a huddle that someone has ended are published after its end.
  if (event.kind === Kind.HuddleEnded || (event.kind === Kind.HuddleLeft && !known)) return others;
  const peers = { ...known?.peers };
  if (event.kind === Kind.HuddleJoined) peers[admission] = tagValue(event, "p");
  if (event.kind === Kind.HuddleLeft) delete peers[admission];
  return [...others, { id, peers }];
}

/** Returns the huddle that has the most participants, with their distinct public keys. */
export function largestHuddle(huddles: Huddle[]) {
  return huddles
    .map(({ id, peers }) => ({ id, participants: [...new Set(Object.values(peers))] }))
    .sort((a, b) => b.participants.length - a.participants.length || a.id.localeCompare(b.id))[0];
}
