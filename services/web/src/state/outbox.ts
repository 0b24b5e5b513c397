// Connects the OutboxQueue to the relay and to React.

import { useShallow } from "zustand/shallow";
import { loadMentionTags, type MentionText } from "../chat/useMentions";
import { batch } from "../relay/batch";
import { Rejection } from "../relay/errors";
import { now } from "../relay/events";
import { me, sign } from "../relay/session";
import { isOnline, onOnline, submit } from "../relay/socket";
import { systemClock } from "../relay/timers";
import { codesIn, loadEmojiTags } from "./customEmoji";
import { acknowledge, loadedRows } from "./messages";
import { isHeld, keyPrefix, type Message, OutboxQueue } from "./outboxQueue";

/** How long this tab leaves another tab's message to that tab, which may have closed. */
const takeOverMs = 5000;

/** The input for a message's final tags. */
interface Lookup {
  /** The tags that need no request. */
  tags: string[][];
  /** Set if the names in the text have yet to be looked up. */
  mentions?: MentionText;
}

const outbox = new OutboxQueue<Lookup>({
  clock: systemClock,
  storage: () => localStorage,
  me,
  now,
  isOnline,
  lookUp: async ({ tags, mentions }, content) => {
    const found = await Promise.all([mentions ? loadMentionTags(mentions) : [], loadEmojiTags(content)]);
    return [...tags, ...found.flat()];
  },
  sign: ({ kind, tags, content, created_at }) => sign(kind, tags, content, created_at),
  submit,
  recentRows: (channel, thread) => loadedRows(channel, thread).slice(-10),
  onAccepted: acknowledge,
});

export const useOutbox = outbox.store;

/** Loads the unsent messages, and sends them whenever the connection is up. */
export function syncOutbox() {
  const takeOver = batch(outbox.flush, takeOverMs);
  outbox.restore();
  onOnline(outbox.flush);
  addEventListener("storage", ({ key }) => {
    if (key?.startsWith(keyPrefix) && outbox.reload().length > 0) takeOver();
  });
}

/** The mentions of a message, as far as the message box knows them. */
interface KnownMentions {
  tags: string[][];
  /** Set if tags may be incomplete. */
  pending?: MentionText;
}

/** Stores a message and shows it, before it returns. It throws if the browser's storage is full. */
export function sendMessage(message: Omit<Message<Lookup>, "lookup">, mentions: KnownMentions) {
  const tags = [...message.tags, ...mentions.tags];
  const lookup = mentions.pending ? { tags: message.tags, mentions: mentions.pending } : { tags };
  const isComplete = !mentions.pending && codesIn(message.content).length === 0;
  outbox.add({ ...message, tags, lookup: isComplete ? undefined : lookup });
}

/** Returns why the event with an ID is unsent, and what the user can do. It is undefined for any other event. */
export function useDelivery(id: string) {
  const { entry, held, stalled } = useOutbox(
    useShallow(({ entries, stalled }) => {
      const entry = entries.find(({ event }) => event.id === id);
      return { entry, held: entry && isHeld(entry, entries), stalled: entry && stalled.includes(entry.key) };
    }),
  );
  return (
    entry && {
      error: entry.failure && new Rejection(entry.failure.message, entry.failure.code),
      /** An earlier message has failed. */
      held,
      /** The names or emoji in the message cannot be looked up at the moment. */
      stalled,
      retry: () => outbox.retry(entry),
      skipLookup: () => outbox.skipLookup(entry),
      discard: () => outbox.discard(entry),
    }
  );
}

export type Delivery = NonNullable<ReturnType<typeof useDelivery>>;
