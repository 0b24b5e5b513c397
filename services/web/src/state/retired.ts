// Keys that were replaced, or that stand for imported authors. Only the relay announces them.

import { type Event, isHex32, Kind, tagValue } from "../relay/events";

export interface Retired {
  imported: boolean;
  /** Unset for an imported author that nobody has claimed. */
  replacedBy?: string;
}

export type RetiredKeys = Record<string, Retired>;

/** Bounds how many successive replacements of one key are followed. */
const maxReplacements = 16;

const isTransfer = ({ tags }: Event) => tags.some(([name]) => name === "transfer");

/** Reports whether a message tells a channel that a key was replaced, claimed or taken over. Only the relay can set the tag. */
export const isKeyNotice = (event: Event) =>
  ["key_replaced", "history_claimed", "taken_over"].includes(tagValue(event, "apiary:notice"));

/** Adds announcements and system messages, in any order. It returns keys itself if there are none. */
export function withRetired(keys: RetiredKeys, events: Event[]): RetiredKeys {
  let result = keys;
  for (const event of events) {
    if (event.kind !== Kind.IdentityArchived && event.kind !== Kind.SystemMessage) continue;
    const key = tagValue(event, "p");
    // Anyone can archive their own key with any reason and successor, which transfers nothing.
    const imported = tagValue(event, "consent") === "relay" && tagValue(event, "reason") === "imported";
    const replacedBy = isTransfer(event) ? tagValue(event, "replaced-by") : undefined;
    if (!isHex32(key) || !(imported || replacedBy)) continue;
    if (result === keys) result = { ...keys };
    result[key] = {
      imported: imported || Boolean(result[key]?.imported),
      replacedBy: replacedBy ?? result[key]?.replacedBy,
    };
  }
  return result;
}

/** Returns a key and its replacements, oldest first. */
export function succession(keys: RetiredKeys, pubkey: string): string[] {
  const chain = [pubkey];
  let next = keys[pubkey]?.replacedBy;
  while (next && chain.push(next) <= maxReplacements) next = keys[next]?.replacedBy;
  return chain;
}
