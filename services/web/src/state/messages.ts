import { create } from "zustand";
import { persist } from "zustand/middleware";
import { useShallow } from "zustand/shallow";
import { type Event, Kind } from "../relay/events";
import { me } from "../relay/session";
import { subscribe } from "../relay/socket";
import { applyEvents, emptyTimeline, rowKinds, type Timeline } from "./timeline";

/** Unread messages are counted up to this number. */
export const maxUnread = 100;
export const typingTimeoutMs = 6000;

const liveKinds = [
  ...rowKinds,
  Kind.Reaction,
  Kind.Edit,
  Kind.Deletion,
  Kind.RemoveMessage,
  Kind.SystemMessage,
  Kind.ThreadSummary,
  Kind.ApprovalGranted,
  Kind.ApprovalDenied,
  Kind.RunFailed,
  Kind.RunCanceled,
  Kind.Typing,
];

interface Feed {
  timeline: Timeline;
  /** Changes whenever events may have been missed, so that history is reloaded. 0 until subscribed. */
  epoch: number;
  typing: Event[];
}

const emptyFeed: Feed = { timeline: emptyTimeline, epoch: 0, typing: [] };
const useFeeds = create(() => new Map<string, Feed>());
const watched = new Set<string>();
let lastEpoch = 0;

/** The timestamp of the newest message seen in each channel. */
const useReadMarks = create(persist<Record<string, number>>(() => ({}), { name: "read" }));
addEventListener("storage", ({ key }) => key === "read" && useReadMarks.persist.rehydrate());

export const readMark = (channel: string) => Number(useReadMarks.getState()[channel]) || 0;

export function markRead(channel: string, time: number) {
  if (time > readMark(channel)) useReadMarks.setState({ [channel]: time });
}

export const feedOf = (channel: string) => useFeeds.getState().get(channel) ?? emptyFeed;

/** Selects from a channel's feed. Results are compared shallowly. */
export const useFeed = <T>(channel: string, select: (feed: Feed) => T) =>
  useFeeds(useShallow((feeds) => select(feeds.get(channel) ?? emptyFeed)));

function update(channel: string, changes: Partial<Feed>) {
  useFeeds.setState((feeds) => new Map(feeds).set(channel, { ...feedOf(channel), ...changes }), true);
}

export function addEvents(channel: string, events: Event[]) {
  update(channel, { timeline: applyEvents(feedOf(channel).timeline, events) });
}

export const useAnnotations = (channel: string, target: string) =>
  useFeed(channel, ({ timeline }) =>
    (timeline.annotations.get(target) ?? []).filter(({ id }) => !timeline.deleted.has(id)),
  );

export function useUnread(channel: string): Event[] {
  const mark = useReadMarks(() => readMark(channel));
  return useFeed(channel, ({ timeline }) =>
    timeline.rows.slice(-maxUnread).filter((row) => row.created_at > mark && row.pubkey !== me()),
  );
}

function receive(channel: string, event: Event) {
  const typing = feedOf(channel).typing.filter(({ pubkey }) => pubkey !== event.pubkey);
  if (event.kind !== Kind.Typing) {
    update(channel, { typing, timeline: applyEvents(feedOf(channel).timeline, [event]) });
  } else if (event.pubkey !== me()) {
    update(channel, { typing: [...typing, event] });
    const expire = () => update(channel, { typing: feedOf(channel).typing.filter((e) => e !== event) });
    setTimeout(expire, typingTimeoutMs);
  }
}

/**
 * Follows a channel until access to it ends. Each channel has its own subscription, because a cursor
 * is valid only for an unchanged set of channels.
 */
export function watch(channel: string) {
  if (watched.has(channel)) return;
  watched.add(channel);
  subscribe({
    filters: [
      { "#h": [channel], kinds: liveKinds, limit: 0 },
      { "#h": [channel], kinds: rowKinds, since: readMark(channel) + 1, limit: maxUnread },
    ],
    onEvent: (event) => receive(channel, event),
    onGap: () => update(channel, emptyFeed),
    onStart: () => update(channel, { epoch: ++lastEpoch }),
    onRevoked: () => {
      watched.delete(channel);
      update(channel, emptyFeed);
    },
  });
}
