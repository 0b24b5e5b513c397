// Derives the list of a user's scheduled messages (NIP-SL) from their instructions and the relay's statuses.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import { type Event, oldestFirst, parseObject, tagValue } from "../relay/events";

export interface Send {
  id: string;
  instruction: Event;
  /** Its created_at is when it is due. */
  message: Event;
  /** Why the relay has not posted the message: "missed", or a status's reason. It is missing while pending. */
  failure?: string;
}

/** The latest instruction and the status of each send, by its ID. */
export interface SendEvents {
  instructions: Record<string, Event>;
  statuses: Record<string, Event>;
}

export const noSends: SendEvents = { instructions: {}, statuses: {} };

export function withInstruction(known: SendEvents, instruction: Event): SendEvents {
  const id = tagValue(instruction, "d");
  const previous = known.instructions[id];
  if (previous && oldestFirst(previous, instruction) >= 0) return known;
  return { ...known, instructions: { ...known.instructions, [id]: instruction } };
}

export function withStatus(known: SendEvents, status: Event): SendEvents {
  const [, id = ""] = tagValue(status, "d").split(":");
  return { ...known, statuses: { ...known.statuses, [id]: status } };
}

/** Returns the ID under which a failed send is scheduled again. The relay thus accepts that from only one device. */
export const retryOf = (id: string) => bytesToHex(sha256(utf8ToBytes(id))).slice(0, 32);

/** Returns the sends that are pending, or that have failed and were not tried again, by their time. */
export function sendsOf({ instructions, statuses }: SendEvents): Send[] {
  const sends = Object.entries(instructions).flatMap(([id, instruction]): Send[] => {
    const message = parseObject<Event>(instruction.content) as Event;
    // A cancellation has no message, and an earlier release has stored any content.
    const hasTags = Array.isArray(message.tags) && message.tags.every(Array.isArray);
    if (!hasTags || typeof message.content !== "string" || !Number.isInteger(message.created_at)) return [];
    const status = statuses[id];
    if (!status) return [{ id, instruction, message }];
    const outcome = tagValue(status, "status");
    if (outcome !== "failed" && outcome !== "missed") return [];
    if (instructions[retryOf(id)] || statuses[retryOf(id)]) return [];
    return [{ id, instruction, message, failure: tagValue(status, "reason") || outcome }];
  });
  return sends.sort((a, b) => a.message.created_at - b.message.created_at);
}
