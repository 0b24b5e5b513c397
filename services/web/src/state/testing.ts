// Helpers for the unit tests.

import { setImmediate } from "node:timers/promises";
import { type Event, Kind } from "../relay/events";

/** Returns an unsigned chat message in the channel "a", unless fields say otherwise. */
export const fakeEvent = (id: string, fields: Partial<Event> = {}): Event => ({
  id,
  kind: Kind.Chat,
  pubkey: "other",
  created_at: 0,
  content: "",
  tags: [["h", "a"]],
  sig: "",
  ...fields,
});

export const deletionOf = (target: string, channel = "a") =>
  fakeEvent(`delete ${target}`, {
    kind: Kind.Deletion,
    tags: [
      ["h", channel],
      ["e", target],
    ],
  });

/** Lets all promise callbacks run. */
export const settle = () => setImmediate();
