// Other Nostr apps reply by quoting a message (NIP-C7).

import { decode } from "nostr-tools/nip19";
import { type Event, isHex32, tagValues } from "../relay/events";

/** Returns the ID of the first event that a message quotes, if any. */
export const quotedId = (message: Event) => tagValues(message, "q").find(isHex32);

function idOf(code: string): string | undefined {
  try {
    const { type, data } = decode(code);
    if (type === "note") return data;
    return type === "nevent" ? data.id : undefined;
  } catch {
    return undefined;
  }
}

/** Removes the links to the quoted event (NIP-27) from the text of a message or its edit. */
export function withoutQuoteLink(text: string, message: Event): string {
  const id = quotedId(message);
  if (!id) return text;
  return text
    .replace(/nostr:((?:nevent|note)1[a-z0-9]+)/g, (link, code) => (idOf(code) === id ? "" : link))
    .trim();
}
