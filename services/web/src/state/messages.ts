// Live events of the watched channels. Only the channels on screen and those in the cache keep any.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { batch, chunks } from "../relay/batch";
import { type Event, Kind, tagValue, threadSummaryKind } from "../relay/events";
import { me } from "../relay/session";
import { subscribe } from "../relay/socket";
import type { History } from "./history";
import { knownRoot, rememberRoot } from "./threads";
import {
  applyEvents,
  emptyTimeline,
  prune,
  rowKinds,
  type Scope,
  scopeKey,
  summarizedBy,
  type Timeline,
} from "./timeline";

export const typingTimeoutMs = 6000;

/** The relay's default limit is 2,048, and it counts a channel in each of the two filters. */
const maxChannelsPerSubscription = 1000;

/** The number of channels and threads that stay loaded after they have left the screen. */
export const maxCached = 100;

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
  Kind.HuddleLeft,
  Kind.HuddleEnded,
  Kind.HistoryChanged,
];

/** The kinds that can give the user another role in a channel. */
const roleKinds: number[] = [Kind.PutUser, Kind.ChannelAdmins];

interface Feed {
  timeline: Timeline;
  subscribed: boolean;
  typing: Event[];
}

const emptyFeed: Feed = { timeline: emptyTimeline, subscribed: false, typing: [] };
const useFeeds = create(() => new Map<string, Feed>());
const histories = new Set<History>();
/** The histories that are off screen, oldest first. */
const cached = new Set<History>();
/** The histories that hold only the latest few messages of their channel. */
const previews = new WeakSet<History>();
const eventListeners = new Set<(event: Event) => void>();
const catchUpListeners = new Set<(isFirst: boolean) => void>();
const watched = new Set<string>();
/** The version of each loaded channel, unless its histories have been invalidated since the relay last told it. */
const versions = new Map<string, string | undefined>();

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

/** Changes a channel's timeline, if the channel is loaded. */
export function updateTimeline(channel: string, change: (timeline: Timeline) => Timeline) {
  const open = historiesOf(channel);
  if (open.length === 0) return;
  const timeline = change(feedOf(channel).timeline);
  update([channel], { timeline: prune(timeline, () => open.flatMap((history) => history.rows)) });
}

function drop(history: History) {
  const { channel } = history.scope;
  cached.delete(history);
  histories.delete(history);
  if (historiesOf(channel).length > 0) return;
  versions.delete(channel);
  update([channel], { timeline: emptyTimeline });
}

/** Returns the history of a channel or thread that was on screen recently. */
export const cachedHistory = (scope: Scope) =>
  [...cached].find((history) => scopeKey(history.scope) === scopeKey(scope));

/** Delivers a channel's live events to history. The returned function moves it to the cache. */
export function attach(history: History) {
  histories.add(history);
  cached.delete(history);
  const duplicate = cachedHistory(history.scope);
  if (duplicate) drop(duplicate);
  [...cached].slice(0, -maxCached).forEach(drop);
  return () => {
    if (!histories.has(history) || !history.store.getState().opening) return drop(history);
    cached.add(history);
  };
}

/** Like attach, for a channel's preview. The returned function discards it. */
export function attachPreview(history: History) {
  histories.add(history);
  previews.add(history);
  return () => drop(history);
}

/** Has the rows of a channel, or of all channels, fetched again when they are on screen. */
export function invalidateHistories(channel?: string) {
  for (const history of channel ? historiesOf(channel) : histories) {
    versions.delete(history.scope.channel);
    history.invalidate();
    if (!cached.has(history) && history.store.getState().error) void history.retry();
  }
}

/** Applies the version in a channel's status. Rows that were loaded under another one may be wrong. */
export function noteVersion(channel: string, version?: string) {
  if (versions.has(channel) && versions.get(channel) !== version) invalidateHistories(channel);
  if (historiesOf(channel).length > 0) versions.set(channel, version);
}

/** Reports whether a channel can be shown without a page. */
export const isLoaded = (channel: string) =>
  historiesOf(channel).some((history) => !previews.has(history) && history.store.getState().opening);

/** Discards the messages of the channels that match, whether they are on screen or cached. */
export function forgetHistories(matches: (channel: string) => boolean) {
  [...histories].filter(({ scope }) => matches(scope.channel)).forEach(drop);
}

/** Returns the rows that are loaded for a channel or thread on screen, in arrival order. */
export const loadedRows = (channel: string, thread?: string) =>
  historiesOf(channel).find((history) => history.scope.thread === thread && !previews.has(history))?.rows ??
  [];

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
export const onCaughtUp = (listener: (isFirst: boolean) => void) => void catchUpListeners.add(listener);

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
  if (!roleKinds.includes(event.kind) && event.kind !== Kind.HistoryChanged) applyToHistories(event);
  for (const listener of eventListeners) listener(event);
}

function applyToHistories(event: Event) {
  const channel = tagValue(event, "h");
  setTyping(channel, ({ pubkey }) => pubkey !== event.pubkey);
  if (rowKinds.includes(event.kind)) rememberRoot(event.id, knownRoot(event));
  rememberRoot(summarizedBy(event), summarizedBy(event));
  // A reaction or deletion can omit its channel. Its target's ID is unique, so all channels can have it.
  const receivers = channel ? historiesOf(channel) : [...histories];
  for (const id of new Set(receivers.map(({ scope }) => scope.channel)))
    updateTimeline(id, (timeline) => applyEvents(timeline, [event]));
  for (const history of receivers) {
    history.receive(event);
    if (cached.has(history)) history.trim(history.rows.at(-1)?.id ?? "");
  }
}

function follow(channels: string[], ...stored: Filter[]) {
  let isFirst = true;
  const interrupt = () => {
    for (const history of histories) if (channels.includes(history.scope.channel)) history.interrupt();
  };
  subscribe({
    filters: [
      { "#h": channels, kinds: liveKinds, limit: 0 },
      { "#h": channels, kinds: roleKinds, "#p": [me()], limit: 0 },
      ...stored,
    ],
    onEvent: receive,
    onGap: interrupt,
    onStart: () => {
      interrupt(); // a page that was fetched since the gap can lack events too
      update(channels, { subscribed: true });
    },
    onCaughtUp: () => {
      for (const listener of catchUpListeners) listener(isFirst);
      isFirst = false;
    },
    outlivesChannels: true,
    onRevoked: () => {
      for (const channel of channels) watched.delete(channel);
      forgetHistories((channel) => channels.includes(channel));
      update(channels, emptyFeed);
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

/** Watches the channels of messages that are shown outside them. */
export function watchChannelsOf(messages: Event[]) {
  for (const message of messages) if (tagValue(message, "h")) watch(tagValue(message, "h"));
}

export const isWatched = (channel: string) => watched.has(channel);

/** Like watch, but also reports the latest message, which can arrive before a new conversation is known. */
export function watchFromLatest(channel: string) {
  if (watched.has(channel)) return;
  watched.add(channel);
  follow([channel], { "#h": [channel], kinds: rowKinds, limit: 1 });
}
