import type { Event } from "nostr-tools/pure";
import { clockOffsetMs } from "./clock";
import { Kind } from "./kinds";

export { type Event, Kind };

/** A thread summary has the same kind as a channel's pin list. Only a summary has an h tag. */
export const threadSummaryKind = Kind.ChannelPins;

/** Kinds that people write in a channel. The content is Markdown, except in a diff. */
export const messageKinds: number[] = [
  Kind.Chat,
  Kind.StreamMessageV2,
  Kind.MessageDiff,
  Kind.ForumPost,
  Kind.ForumComment,
];

/** Returns the relay's current time in Unix seconds. */
export const now = () => Math.floor((Date.now() + clockOffsetMs()) / 1000);

export const tagsNamed = (event: Pick<Event, "tags">, name: string) =>
  event.tags.filter((tag) => tag[0] === name);

export const tagValues = (event: Event, name: string) => tagsNamed(event, name).map((tag) => tag[1] ?? "");

/** Returns the value of the first tag with the name, or "". */
export const tagValue = (event: Event, name: string) => tagValues(event, name)[0] ?? "";

/** Returns the name of the incoming webhook that posted the event, or "". Only the relay can set the tag. */
export const webhookName = (event: Event) => tagValue(event, "apiary:webhook");

/** Returns the name that an assistant gave itself, if it posted the event, or "". */
export const assistantName = (event: Event) => tagValue(event, "apiary:assistant");

/** Returns the event's signer, or the person for whose assistant the relay signed it. */
export const authorOf = (event: Event) => tagsNamed(event, "apiary:assistant")[0]?.[2] ?? event.pubkey;

/** Reports whether text has the form of a public key, event ID or SHA-256 hash. */
export const isHex32 = (text: string) => /^[0-9a-f]{64}$/.test(text);

/** Sorts by the authors' clocks, in the exact reverse of the order of a query (NIP-01). */
export const oldestFirst = (a: Event, b: Event) =>
  a.created_at - b.created_at || Number(a.id < b.id) - Number(a.id > b.id);

/** Parses a JSON object. Anything else yields an empty object. Field types are not checked. */
export function parseObject<T = Record<string, unknown>>(json = ""): Partial<T> {
  try {
    const value = JSON.parse(json);
    return value && typeof value === "object" ? value : {};
  } catch {
    return {};
  }
}
