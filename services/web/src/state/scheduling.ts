// Writes the instructions that schedule, change and cancel a message (NIP-SL).

import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { sign } from "../relay/session";
import { submit } from "../relay/socket";
import { retryOf, type Send } from "./scheduledSends";

export const newSendId = () => bytesToHex(randomBytes(16));

async function instruct(id: string, previous: Send | undefined, tags: string[][], content: string) {
  const generation = previous ? Number(tagValue(previous.instruction, "generation")) + 1 : 1;
  const createdAt = Math.max(now(), (previous?.instruction.created_at ?? 0) + 1);
  const allTags = [["d", id], ["generation", String(generation)], ...tags];
  // The subscription delivers the result. If the relay holds the key, that also has the message's signature.
  await submit(await sign(Kind.SendLater, allTags, content, createdAt));
}

export type Message = Pick<Event, "tags" | "content">;

/**
 * Has the relay post a message at a time in Unix seconds. It replaces previous, if that is given.
 * A new send gets newId, so that a second attempt after a lost answer does not schedule it twice.
 */
export async function schedule(
  { tags, content }: Message,
  time: number,
  previous?: Send,
  newId = newSendId(),
) {
  const { id, pubkey, created_at, kind, sig } = await sign(Kind.Chat, tags, content, time);
  const message = JSON.stringify({ id, pubkey, created_at, kind, tags, content, sig });
  const due = [["not_before", String(time)]];
  if (previous?.failure) await instruct(retryOf(previous.id), undefined, due, message);
  else await instruct(previous?.id ?? newId, previous, due, message);
}

export const cancel = (send: Send) => instruct(send.id, send, [], "");
