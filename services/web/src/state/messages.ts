// Live events of the watched channels. Only the channels on screen and those in the cache keep any.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { batch, chunks } from "../relay/batch";
import { type Event, Kind, tagValue, threadSummaryKind } from "../relay/events";
import type { ThreadSummary } from "../relay/schema";
import { me } from "../relay/session";
import { subscribe } from "../relay/socket";
import type { History } from "./history";
import { applyEvents, emptyTimeline, prune, rowKinds, type Scope, scopeKey, type Timeline } from "./timeline";

export const typingTimeoutMs = 6000;

/** The relay's default limit is 2,048. */
const maxChannelsPerSubscription = 2000;

/** The number of channels and threads that stay loaded after they have left the screen. */
export const maxCached = 12;
/** The relay removes some messages without a live event, such as expired ones. */
export const maxCachedMs = 3600_000;

const liveKinds = [
  ...rowKinds,
  Kind.Reaction,
  Kind.MessageEdit,
  Kind.Deletion,
  Kind.DeleteEvent,
  Kind.SystemMessage,
  threadSummaryKind,
  Kind.ApprovalGranted,
  Kind.ApprovalDenied,
  Kind.WorkflowFailed,
  Kind.WorkflowCanceled,
  Kind.HuddleJoined,
  Kind.HuddleEnded,
];

interface Feed {
  timeline: Timeline;
  /** Changes whenever events may have been missed, so that history is reloaded. 0 until subscribed. */
  epoch: number;
  typing: Event[];
}

const emptyFeed: Feed = { timeline: emptyTimeline, epoch: 0, typing: [] };
const useFeeds = create(() => new Map<string, Feed>());
const histories = new Set<History>();
/** The histories that are off screen, oldest first, with the timers that expire them. */
const cached = new Map<History, ReturnType<typeof setTimeout>>();
const eventListeners = new Set<(event: Event) => void>();
const catchUpListeners = new Set<() => void>();
const watched = new Set<string>();
let lastEpoch = 0;

export const feedOf = (channel: string) => useFeeds.getState().get(channel) ?? emptyFeed;

/** Selects from a channel's feed. Results are compared shallowly. */
export const useFeed = <T>(channel: string, select: (feed: Feed) => T) =>
  useFeeds(useShallow((feeds) => select(feeds.get(channel) ?? emptyFeed)));

function update(channels: string[], changes: Partial<Feed>) {
  const feeds = new Map(useFeeds.getState());
  for (const channel of channels) feeds.set(channel, { ...feedOf(channel), ...changes });
  useFeeds.setState(feeds, true);
}

const historiesOf = (channel: string) => [...histories].filter(({ scope }) => scope.channel === channel);

/** Records the reactions, edits, summaries and deletions among events, if the channel is loaded. */
export function addEvents(channel: string, events: Event[], summaries?: ThreadSummary[]) {
  const open = historiesOf(channel);
  if (open.length === 0) return;
  const timeline = applyEvents(feedOf(channel).timeline, events, summaries);
  update([channel], { timeline: prune(timeline, () => open.flatMap((history) => history.rows)) });
}

function uncache(history: History) {
  clearTimeout(cached.get(history));
  cached.delete(history);
}

function drop(history: History) {
  const { channel } = history.scope;
  uncache(history);
  histories.delete(history);
  if (historiesOf(channel).length === 0) update([channel], { timeline: emptyTimeline });
}

/** Returns the history of a channel or thread that was on screen recently. It is up to date. */
export const cachedHistory = (scope: Scope) =>
  [...cached.keys()].find((history) => scopeKey(history.scope) === scopeKey(scope));

/** Delivers a channel's live events to history. The returned function moves it to the cache. */
export function attach(history: History) {
  histories.add(history);
  uncache(history);
  const duplicate = cachedHistory(history.scope);
  if (duplicate) drop(duplicate);
  [...cached.keys()].slice(0, -maxCached).forEach(drop);
  return () => {
    if (!histories.has(history) || !history.store.getState().opening) return drop(history);
    cached.set(
      history,
      setTimeout(() => drop(history), maxCachedMs),
    );
  };
}

/** Discards the messages of the channels that match, whether they are on screen or cached. */
export function forgetHistories(matches: (channel: string) => boolean) {
  [...histories].filter(({ scope }) => matches(scope.channel)).forEach(drop);
}

/** Returns the rows that are loaded for a channel or thread on screen, in arrival order. */
export const loadedRows = (channel: string, thread?: string) =>
  historiesOf(channel).find(({ scope }) => scope.thread === thread)?.rows ?? [];

/** Keeps showing a message that the relay has accepted, until it is delivered. */
export function acknowledge(event: Event) {
  for (const history of historiesOf(tagValue(event, "h"))) history.acknowledge(event);
}

export const useAnnotations = (channel: string, target: string) =>
  useFeed(channel, ({ timeline }) =>
    (timeline.annotations.get(target) ?? []).filter(({ id }) => !timeline.deleted.has(id)),
  );

export const useThreadSummary = (channel: string, root: string) =>
  useFeed(channel, ({ timeline }) => timeline.threads.get(root));

/** Reports the stored events of watched channels, at least once. It returns a function to stop. */
export function onChannelEvent(listener: (event: Event) => void) {
  eventListeners.add(listener);
  return () => void eventListeners.delete(listener);
}

/** Calls listener whenever a subscription has started, or has delivered what it missed. */
export const onCaughtUp = (listener: () => void) => void catchUpListeners.add(listener);

function setTyping(channel: string, keep: (event: Event) => boolean, ...added: Event[]) {
  const { typing } = feedOf(channel);
  if (added.length > 0 || !typing.every(keep))
    update([channel], { typing: [...typing.filter(keep), ...added] });
}

/** Shows a typing indicator. Only the channel on screen subscribes to them. */
export function receiveTyping(event: Event) {
  if (event.pubkey === me()) return;
  const channel = tagValue(event, "h");
  setTyping(channel, ({ pubkey }) => pubkey !== event.pubkey, event);
  setTimeout(() => setTyping(channel, (other) => other !== event), typingTimeoutMs);
}

function receive(event: Event) {
  const channel = tagValue(event, "h");
  setTyping(channel, ({ pubkey }) => pubkey !== event.pubkey);
  // A reaction or deletion can omit its channel. Its target's ID is unique, so all channels can have it.
  const receivers = channel ? historiesOf(channel) : [...histories];
  for (const id of new Set(receivers.map(({ scope }) => scope.channel))) addEvents(id, [event]);
  for (const history of receivers) {
    history.receive(event);
    if (cached.has(history)) history.trim(history.rows.at(-1)?.id ?? "");
  }
  for (const listener of eventListeners) listener(event);
}

function follow(channels: string[], ...stored: Filter[]) {
  const reset = () => {
    forgetHistories((channel) => channels.includes(channel));
    update(channels, emptyFeed);
  };
  subscribe({
    filters: [{ "#h": channels, kinds: liveKinds, limit: 0 }, ...stored],
    onEvent: receive,
    onGap: reset,
    onStart: () => update(channels, { epoch: ++lastEpoch }),
    onCaughtUp: () => {
      for (const listener of catchUpListeners) listener();
    },
    outlivesChannels: true,
    onRevoked: () => {
      for (const channel of channels) watched.delete(channel);
      reset();
    },
  });
}

const followTogether = batch((channels: string[]) => {
  for (const group of chunks(channels, maxChannelsPerSubscription)) follow(group);
});

/**
 * Follows a channel. Calls in one task share a subscription. Later calls get another, because a cursor
 * is valid only for an unchanged set of channels.
 */
export function watch(channel: string) {
  if (watched.has(channel)) return;
  watched.add(channel);
  followTogether(channel);
}

/** Like watch, but also reports the latest message, which can arrive before a new conversation is known. */
export function watchFromLatest(channel: string) {
  if (watched.has(channel)) return;
  watched.add(channel);
  follow([channel], { "#h": [channel], kinds: rowKinds, limit: 1 });
}
