// What the inbox shows of an unread channel, and how far one action marks it as read.

import type { Event } from "../relay/events";
import { type Mark, maxUnread, type Unread } from "../state/readState";
import { isPlaceholder } from "../state/timeline";

/** The number of new messages that a channel's card shows. */
export const maxPreviewed = 3;

/** Returns the latest unread messages among a channel's newest rows. */
export function previewedRows(rows: Event[], { first, unread }: Unread, me: string): Event[] {
  const others = rows.filter((row) => row.pubkey !== me && !isPlaceholder(row));
  const start = others.findIndex(({ id }) => id === first);
  return others.slice(Math.max(0, start)).slice(-Math.min(unread, maxPreviewed));
}

/**
 * Returns the mark that reads as much of a channel as it can without reading a mention. A channel has
 * one position, so everything after its first unread mention stays unread. There is no mark if that
 * mention comes first, or if the relay has not named it.
 */
export function markBeforeMentions({ channel, first, last, mentions, mentionIds }: Unread): Mark | undefined {
  if (mentions === 0) return { channel, message: last };
  const [message] = mentionIds;
  if (message === first || mentionIds.length < mentions || mentions >= maxUnread) return undefined;
  return { channel, message, unread: true };
}
