// Connects a History to the relay and to React.

import { useDocumentVisibility } from "@mantine/hooks";
import type { Filter } from "nostr-tools/filter";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "react";
import { useStore } from "zustand";
import { type Event, Kind, tagValue } from "../relay/events";
import { api, isTransient, query } from "../relay/http";
import { paced } from "../relay/pace";
import { backoffMs } from "../relay/retry";
import { me } from "../relay/session";
import { fetchHistory } from "./activity";
import { mayRefresh } from "./changes";
import { type Anchor, History, type Page, pageSize } from "./history";
import { attach, attachPreview, cachedHistory, feedOf, updateTimeline, useFeed, watch } from "./messages";
import { useOutbox } from "./outbox";
import { lookUpAgain, lookUpNow } from "./people";
import type { Unread } from "./readState";
import { parentOf, rememberRoot } from "./threads";
import { applyPage, isRowOf, maxHuddleSeconds, placeholder, rowKinds, type Scope } from "./timeline";
import { unreadIn, useUnreadLoaded, whenUnreadLoaded } from "./unread";

/** How far the clock of a huddle's starter can be ahead of the relay's. */
const maxSkewSeconds = 900;

/**
 * The size of a preview's page. Half of it precedes the first unread message. The rest has room for edits and
 * the user's own messages, which are not shown.
 */
const previewSize = 30;
/** The number of further pages that a preview loads if those messages have filled its first. */
const maxExtraPages = 3;

/** Returns a filter for the events that follow some rows in their channels. */
const following = (rows: Event[]) => ({
  "#h": [...new Set(rows.map((row) => tagValue(row, "h")))],
  since: Math.min(...rows.map((row) => row.created_at)),
});

/** Returns the filters for what became of the approval requests and huddles among some rows. */
export function outcomeFilters(rows: Event[]): Filter[] {
  const requests = rows.filter(({ kind }) => kind === Kind.ApprovalRequested);
  const huddles = rows.filter(({ kind }) => kind === Kind.HuddleStarted);
  const filters: Filter[] = [];
  if (requests.length > 0) {
    const refs = requests.map((request) => tagValue(request, "d"));
    filters.push(
      { ...following(requests), kinds: [Kind.ApprovalGranted, Kind.ApprovalDenied], "#d": refs },
      { ...following(requests), kinds: [Kind.WorkflowFailed, Kind.WorkflowCanceled] },
    );
  }
  if (huddles.length > 0) {
    const { since, ...channels } = following(huddles);
    const until = Math.max(...huddles.map((row) => row.created_at)) + maxHuddleSeconds;
    const period = { ...channels, since: since - maxSkewSeconds, until };
    filters.push(
      { ...period, kinds: [Kind.HuddleEnded] },
      { ...period, kinds: [Kind.HuddleJoined], "#p": [me()] },
    );
  }
  return filters;
}

async function fetchOutcomes(rows: Event[]): Promise<Event[]> {
  const filters = outcomeFilters(rows);
  return filters.length > 0 ? query(...filters) : [];
}

const topLevelKinds = [...rowKinds, Kind.MessageEdit, Kind.SystemMessage];

/** Asks the relay for the thread of a reply. On the top level, a reply as the anchor selects its root. */
export async function fetchRoot(channel: string, reply: string): Promise<string | undefined> {
  const body = { channel, around: reply, kinds: topLevelKinds, limit: 1 };
  const { threads } = await api("POST /api/history", { body });
  return threads.find(({ root }) => root !== reply)?.root;
}

async function fetchPage({ channel, thread }: Scope, anchor: Anchor, send = fetchHistory): Promise<Page> {
  const kinds = thread ? rowKinds : topLevelKinds;
  const request = { channel, thread, kinds, limit: pageSize, ...anchor };
  const before = feedOf(channel).timeline;
  const { messages, placeholders, threads, related, has_older, has_newer } = await send(request);
  lookUpNow(messages.map(({ pubkey }) => pubkey)); // in one request, instead of one for each screenful
  const edits = messages.filter(({ kind }) => kind === Kind.MessageEdit);
  const events = [...related, ...(await fetchOutcomes(messages)), ...edits];
  const entries: Event[] = [...messages];
  for (const { id, index, arrived_at } of placeholders) entries.splice(index, 0, placeholder(id, arrived_at));
  for (const entry of entries) rememberRoot(entry.id, thread ?? parentOf(entry) ?? entry.id);
  const root = related.find(({ id }) => id === thread);
  const details = { rows: entries.concat(root ?? []), events, summaries: thread ? undefined : threads };
  updateTimeline(channel, (timeline) => applyPage(timeline, before, details));
  return { entries, root, hasOlder: has_older, hasNewer: has_newer };
}

/**
 * Returns the page that starts at a scope's first unread message as if nothing preceded it, or the page after
 * an entry. System messages would crowd out the others.
 */
function fetchPreview(scope: Scope, { after }: Anchor): Promise<Page> {
  const anchor = after ? { after } : { around: unreadIn(scope)?.first };
  const kinds = scope.thread ? rowKinds : [...rowKinds, Kind.MessageEdit];
  return fetchPage(scope, anchor, async (request) => {
    const page = await api("POST /api/history", { body: { ...request, kinds, limit: previewSize } });
    const start = page.messages.findIndex(({ id }) => id === anchor.around);
    return { ...page, messages: page.messages.slice(Math.max(0, start)), placeholders: [], has_older: false };
  });
}

const invalidations = paced<() => void>((all) => {
  for (const invalidate of all) invalidate();
});

function createHistory(scope: Scope, fetch = fetchPage) {
  return new History(scope, {
    fetchPage: (anchor) => fetch(scope, anchor),
    hasReplies: (id) => Boolean(feedOf(scope.channel).timeline.threads.get(id)?.replies),
    schedule: invalidations.add,
    onVanished: (entries) => {
      for (const { pubkey } of entries) lookUpAgain(pubkey); // the author may have been erased
    },
  });
}

/** Repeats a history's request after a transient error, while the tab is visible. */
function useRetry(history: History, error: unknown) {
  const failures = useRef(0);
  const visibility = useDocumentVisibility();
  useEffect(() => {
    failures.current = error ? failures.current + 1 : 0;
    if (!error || !isTransient(error) || visibility === "hidden") return;
    const timer = setTimeout(history.retry, backoffMs(failures.current, error));
    return () => clearTimeout(timer);
  }, [history, error, visibility]);
}

/**
 * Returns a scope's rows from its first unread message on, once they have loaded. It fetches only while
 * onScreen is set, and follows live events from its first request on. isFilled says whether the rows suffice.
 */
export function usePreview(
  { channel, thread, first }: Unread,
  onScreen: boolean,
  isFilled: (rows: Event[]) => boolean,
) {
  const subscribed = useFeed(channel, (feed) => feed.subscribed);
  const history = useMemo(
    () => createHistory({ channel, thread }, fetchPreview),
    [channel, thread, subscribed],
  );
  const state = useStore(history.store);
  const [shown, setShown] = useState<History>();
  if (onScreen && subscribed && shown !== history) setShown(history);
  const isActive = onScreen && shown === history;
  // The user can follow a thread without having joined its channel.
  useEffect(() => void (onScreen && watch(channel)), [channel, onScreen]);
  useEffect(() => (shown === history ? attachPreview(history) : undefined), [history, shown]);
  const loaded = useRef({ history: shown, first: "", extraPages: 0 });
  useEffect(() => {
    if (!isActive || (loaded.current.history === history && loaded.current.first === first)) return;
    loaded.current = { history, first, extraPages: 0 };
    const { rows, error } = history.store.getState();
    if (error || !rows.some(({ id }) => id === first)) void history.open();
  }, [history, first, isActive]);
  useEffect(() => {
    history.trim(first);
    if (isActive && mayRefresh()) void history.check([]);
  }, [history, state, first, isActive]);
  const needsMore = isActive && state.hasNewer && !state.error && !isFilled(state.rows);
  useEffect(() => {
    if (needsMore && loaded.current.extraPages++ < maxExtraPages) void history.loadNewer();
  }, [history, state, needsMore]);
  useRetry(history, onScreen && state.error);
  return { rows: state.opening && state.rows, error: state.error };
}

/**
 * Loads a watched channel or one of its threads: at the target, or else where the reader left it,
 * at the first unread message or at the end. The rows end with the unsent messages.
 */
export function useHistory(channel: string, thread?: string, target?: string) {
  // Pages are loaded after the subscription has started, so that no event falls between them.
  const subscribed = useFeed(channel, (feed) => feed.subscribed);
  const unreadLoaded = useUnreadLoaded();
  // Losing the subscription discards the old rows.
  const history = useMemo(
    () => cachedHistory({ channel, thread }) ?? createHistory({ channel, thread }),
    [channel, thread, subscribed],
  );
  const opened = useRef<History>(undefined);
  const state = useStore(history.store);
  // A cached history still has the position at which it was last opened, which must not be rendered.
  const [positioned, setPositioned] = useState<History>();
  useLayoutEffect(() => attach(history), [history]);
  useLayoutEffect(() => {
    const isFirst = opened.current !== history;
    const isAhead = !unreadLoaded && !target;
    if (!subscribed || !(isFirst || target) || !(unreadLoaded || isAhead)) return;
    opened.current = history;
    const row = () => target ?? history.place?.row ?? unreadIn(history.scope)?.first;
    if (isAhead) void history.openAhead(whenUnreadLoaded().then(row));
    else void (isFirst ? history.reopen(row()) : history.open(row()));
    setPositioned(history);
  }, [history, subscribed, unreadLoaded, target]);
  useRetry(history, state.error);
  useEffect(() => {
    if (!state.error && state.rows.length === 0)
      void (state.hasOlder ? history.loadOlder() : history.loadNewer());
  }, [history, state]);

  const outbox = useOutbox(({ entries }) => entries);
  return useMemo(() => {
    const own = outbox.filter(
      ({ event }) => tagValue(event, "h") === channel && isRowOf(event, history.scope),
    );
    const unsent = state.hasNewer
      ? []
      : own.map(({ event }) => event).filter(({ id }) => !state.rows.some((row) => row.id === id));
    const opening = positioned === history ? state.opening : undefined;
    return { ...state, opening, history, rows: [...state.rows, ...unsent], lastUnsent: own.at(-1)?.key };
  }, [state, history, outbox, channel, positioned]);
}
