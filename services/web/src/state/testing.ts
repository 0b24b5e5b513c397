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

/** Returns a function whose calls stay in requests until the test answers them, in any order. */
export function heldRequests<Input, Output>() {
  const requests: { input: Input; answer(output: Output): Promise<void>; fail(): Promise<void> }[] = [];
  const send = (input: Input) =>
    new Promise<Output>((resolve, reject) => {
      const answer = async (output: Output) => {
        resolve(output);
        await settle();
      };
      const fail = async () => {
        reject(new Error("The relay cannot be reached."));
        await settle();
      };
      requests.push({ input, answer, fail });
    });
  /** Removes and returns the oldest request. */
  const take = () => {
    const request = requests.shift();
    if (!request) throw new Error("no request is pending");
    return request;
  };
  return { requests, send, take };
}
