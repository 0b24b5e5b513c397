// Connects the OutboxQueue to the relay and to React.

import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { claims } from "../relay/claims";
import { Rejection } from "../relay/errors";
import { now, tagValue } from "../relay/events";
import { type Attachment, imetaTag, withAttachmentLinks, withFile } from "../relay/media";
import { me, sign } from "../relay/session";
import { isOnline, onOnline, submit } from "../relay/socket";
import { systemClock } from "../relay/timers";
import { joinedChannels } from "./channels";
import { codesIn, loadEmojiTags } from "./customEmoji";
import { unhideConversation } from "./hidden";
import { loadMentionTags, type MentionText } from "./mentions";
import { acknowledge, loadedRows } from "./messages";
import { type Entry, holderOf, keyPrefix, type Message, OutboxQueue } from "./outboxQueue";
import { endTransfer, handOver, resumeTransfers, runTransfers, transfersOf, useTransfers } from "./uploads";

/** A message that is sent within this time is never pointed out as unsent. */
const overdueMs = 2000;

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
  claims,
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
  onAccepted: (event) => {
    acknowledge(event);
    const channel = joinedChannels().find(({ id }) => id === tagValue(event, "h"));
    if (channel) unhideConversation(channel).catch(console.warn);
  },
});

export const useOutbox = outbox.store;

export type Unsent = Entry<Lookup>;

/** The keys of the entries that existed overdueMs ago. */
const useOverdue = create<string[]>(() => []);

const messageTransfers = () =>
  useTransfers.getState().filter(({ receiver }) => receiver.id.startsWith(keyPrefix));

/** Loads the unsent messages, and sends them whenever the connection is up. */
export function syncOutbox() {
  useOutbox.subscribe(({ entries }) => {
    const keys = entries.map(({ key }) => key);
    systemClock.after(overdueMs, () => useOverdue.setState(keys, true));
    for (const transfer of messageTransfers())
      if (!entries.some(({ key, missing }) => missing && key === transfer.receiver.id)) endTransfer(transfer);
  });
  outbox.restore();
  outbox.takeOver();
  onOnline(() => {
    outbox.flush();
    void resumeTransfers();
  });
  addEventListener("storage", ({ key }) => key?.startsWith(keyPrefix) && outbox.flush());
  addEventListener("focus", outbox.takeOver);
  addEventListener("beforeunload", (event) => {
    if (useTransfers.getState().length > 0) event.preventDefault();
  });
}

/** The mentions of a message, as far as the message box knows them. */
interface KnownMentions {
  tags: string[][];
  /** Set if tags may be incomplete. */
  pending?: MentionText;
}

interface Written extends Pick<Message<Lookup>, "channel" | "kind" | "tags"> {
  text: string;
  files: Attachment[];
  /** The ID of the draft. The message takes over its unfinished uploads. */
  draftId: string;
}

/** Stores a message and shows it, before it returns. It throws if the browser's storage is full. */
export function sendMessage({ channel, kind, text, draftId, ...written }: Written, mentions: KnownMentions) {
  let { files } = written;
  const compose = (receiverId: string): Message<Lookup> => {
    const ownTags = [...written.tags, ...files.map(imetaTag)];
    const tags = [...ownTags, ...mentions.tags];
    const lookup = mentions.pending ? { tags: ownTags, mentions: mentions.pending } : { tags };
    const isComplete = !mentions.pending && codesIn(text).length === 0;
    return {
      channel,
      kind,
      tags,
      content: withAttachmentLinks(text, files),
      lookup: isComplete ? undefined : lookup,
      missing: transfersOf(receiverId).map(({ file }) => file.name),
    };
  };
  const key = outbox.add(compose(draftId));
  handOver(draftId, {
    id: key,
    onUploaded: (file) => {
      files = withFile(files, file);
      outbox.revise(key, compose(key));
    },
  });
}

/** Returns the unsent message whose event has an ID, if there is one. */
export const useUnsent = (id: string) =>
  useOutbox(({ entries }) => entries.find(({ event }) => event.id === id));

/** Returns why a message cannot be sent without the user, if that is so. */
function errorOf({ key, failure }: Unsent, all = useTransfers.getState()): unknown {
  const transfers = transfersOf(key, all);
  if (transfers.length > 0) return transfers.find(({ error }) => error)?.error;
  return failure && new Rejection(failure.message, failure.code);
}

/** Counts the messages that are taking unusually long, and those that need the user. */
export function useUnsentCounts() {
  const { entries, stalled } = useOutbox();
  const overdue = useOverdue(
    (keys) => entries.filter(({ key, failure }) => failure || keys.includes(key)).length,
  );
  const stuck = useTransfers(
    (all) => entries.filter((entry) => errorOf(entry, all) || stalled.includes(entry.key)).length,
  );
  return { overdue, stuck };
}

/** Returns why a message is unsent, and what the user can do. */
export function useDelivery(entry: Unsent) {
  const { entries, stalled } = useOutbox();
  const transfers = useTransfers(useShallow((all) => transfersOf(entry.key, all)));
  const holder = holderOf(entry, entries);
  const awaitsUpload = useTransfers((all) => transfersOf(holder?.key ?? "", all).some(({ error }) => !error));
  return {
    error: errorOf(entry),
    transfers,
    overdue: useOverdue((keys) => keys.includes(entry.key)),
    /** An earlier message has failed, or lacks its files. */
    held: Boolean(holder),
    /** Those files are being uploaded. */
    awaitsUpload,
    /** The names or emoji in the message cannot be looked up at the moment. */
    stalled: stalled.includes(entry.key),
    retry: () => (entry.missing ? runTransfers(transfers.filter(({ error }) => error)) : outbox.retry(entry)),
    skipFiles: () => outbox.retry(entry),
    overtake: () => outbox.overtake(entry),
    skipLookup: () => outbox.skipLookup(entry),
    discard: () => outbox.discard(entry),
  };
}
