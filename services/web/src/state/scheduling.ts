// Writes the instructions that schedule, change and cancel a message (NIP-SL).

import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { sign } from "../relay/session";
import { submit } from "../relay/socket";
import { dismiss } from "./scheduled";
import type { Send } from "./scheduledSends";

async function instruct(previous: Send | undefined, tags: string[][], content: string) {
  const id = previous?.id ?? bytesToHex(randomBytes(16));
  const generation = previous ? Number(tagValue(previous.instruction, "generation")) + 1 : 1;
  const createdAt = Math.max(now(), (previous?.instruction.created_at ?? 0) + 1);
  const allTags = [["d", id], ["generation", String(generation)], ...tags];
  // The subscription delivers the result. If the relay holds the key, that also has the message's signature.
  await submit(await sign(Kind.SendLater, allTags, content, createdAt));
}

export type Message = Pick<Event, "tags" | "content">;

/** Has the relay post a message at a time in Unix seconds. It replaces previous, if that is given. */
export async function schedule({ tags, content }: Message, time: number, previous?: Send) {
  const { id, pubkey, created_at, kind, sig } = await sign(Kind.Chat, tags, content, time);
  const message = JSON.stringify({ id, pubkey, created_at, kind, tags, content, sig });
  await instruct(previous?.failure ? undefined : previous, [["not_before", String(time)]], message);
  if (previous?.failure) dismiss(previous);
}

export const cancel = (send: Send) => instruct(send, [], "");
