// Reads and writes the versions of a canvas.

import { type Event, Kind, now, oldestFirst } from "../relay/events";
import { nonceTag } from "../relay/http";
import { sign } from "../relay/session";
import { queryStored } from "../relay/socket";
import { type Channel, ensureJoined } from "../state/channels";

export const newer = (shown: Event | null | undefined, event: Event) =>
  shown && oldestFirst(shown, event) > 0 ? shown : event;

export const versionOf = (canvas?: Event | null) => canvas?.id ?? "none";

export const newestFilter = (channel: string) => ({ kinds: [Kind.Canvas], "#h": [channel], limit: 1 });

export const fetchNewest = async (channel: string) => (await queryStored(newestFilter(channel)))[0] ?? null;

/** Returns a version that the relay refuses with stale_version unless replaced is still the newest. */
export async function signVersion(channel: Channel, text: string, replaced?: Event | null) {
  await ensureJoined(channel).catch(console.warn); // most open channels also accept non-members' events
  const tags = [["h", channel.id], ["expected-revision", versionOf(replaced)], nonceTag()];
  return sign(Kind.Canvas, tags, text, Math.max(now(), (replaced?.created_at ?? 0) + 1));
}
