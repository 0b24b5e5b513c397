// Statuses (NIP-38), as Buzz writes them. people.ts loads them with the profiles that a screen asks for.

import { create } from "zustand";
import { type Event, Kind, now, oldestFirst, tagValue } from "../relay/events";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { type CustomEmoji, emojiIn, loadEmojiTags } from "./customEmoji";
import { useIsAhead } from "./deadline";

const address = "general";
export const maxStatusLength = 100;

export interface UserStatus {
  text: string;
  /** An emoji, the code of a custom one, or "". Another client may have written any text. */
  emoji: string;
  /** The custom emoji, if the event has its URL. Buzz's apps write none. */
  custom?: CustomEmoji;
  /** When the status ends, in Unix seconds, or 0. */
  until: number;
}

const useEvents = create<Record<string, Event | undefined>>(() => ({}));

export const statusFilter = (authors: string[]) => ({ kinds: [Kind.UserStatus], "#d": [address], authors });

/** Applies the statuses among events, in any order. */
export function receiveStatuses(events: Event[]) {
  const isNewer = (event: Event) => oldestFirst(useEvents.getState()[event.pubkey] ?? event, event) <= 0;
  const newer = events.filter(
    (event) => event.kind === Kind.UserStatus && tagValue(event, "d") === address && isNewer(event),
  );
  if (newer.length > 0)
    useEvents.setState(Object.fromEntries(newer.sort(oldestFirst).map((event) => [event.pubkey, event])));
}

export const forgetStatuses = () => useEvents.setState({}, true);

/** Returns a user's current status, if any. The user's profile must be looked up too. */
export function useStatus(pubkey: string): UserStatus | undefined {
  const event = useEvents((events) => events[pubkey]);
  const expiration = (event && Number(tagValue(event, "expiration"))) || 0;
  const until = expiration < 1e11 ? expiration : 0; // a Date cannot hold every time that the relay accepts
  const isAhead = useIsAhead(until);
  if (!event || (until > 0 && !isAhead)) return undefined;
  const text = event.content.trim().slice(0, maxStatusLength);
  const emoji = tagValue(event, "emoji");
  return text || emoji ? { text, emoji, until, custom: emojiIn(event)[0] } : undefined;
}

/** Replaces the user's status. An empty one clears it. */
export async function saveStatus({ text, emoji, until }: UserStatus) {
  const [custom = []] = await loadEmojiTags(emoji);
  const tags = [
    ["d", address],
    ...(emoji ? [["emoji", emoji, ...custom.slice(2)]] : []),
    ...(until ? [["expiration", String(until)]] : []),
  ];
  await publish(
    Kind.UserStatus,
    tags,
    text,
    Math.max(now(), (useEvents.getState()[me()]?.created_at ?? 0) + 1),
  );
}
