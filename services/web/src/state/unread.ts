// Connects the ReadState to the relay and to React.

import { useStore } from "zustand";
import { useShallow } from "zustand/shallow";
import { t } from "../i18n";
import { type Event, Kind, messageKinds, parseObject } from "../relay/events";
import { api, isTransient, nonceTag } from "../relay/http";
import { spreadMs } from "../relay/pace";
import { backoffMs, sleep } from "../relay/retry";
import { me } from "../relay/session";
import { markRead, subscribeForever } from "../relay/socket";
import { type Channel, membershipIn, noteMessage } from "./channels";
import { isWatched, onCaughtUp, onChannelEvent, watch, watchFromLatest } from "./messages";
import { type Arrival, type Mark, maxUnread, ReadState, type Unread } from "./readState";
import { names, rowKinds, type Scope, scopeKey, scopeOf } from "./timeline";

const requestIntervalMs = 1000;

/** Identifies this tab's marks among the live ones. */
let client = "";
let joined = new Set<string>();
/** Whether joined has come from the relay. */
let listed = false;

const readState = new ReadState({
  me,
  hasJoined: (channel) => joined.has(channel),
  fetch: (channel) => api("GET /api/unread", { query: { channel } }),
  save: async (marks, needsUndo) => {
    if (needsUndo) return (await api("POST /api/read", { body: { marks, client } })).previous ?? [];
    await markRead({ marks, client });
    return [];
  },
  pause: (failures, error) => sleep(requestIntervalMs + (failures > 0 ? backoffMs(failures, error) : 0)),
  spread: (channel, isCertain) => {
    const sizes = (channel ? [channel] : [...joined]).map((id) => membershipIn(id)?.memberCount ?? 0);
    return sleep(spreadMs(Math.max(0, ...sizes), isCertain));
  },
});

/** The keys of the scopes that the user has marked as unread, and that scrolling must leave so. */
const held = new Set<string>();
/** The keys of the scopes whose message lists are on screen. */
const shown = new Set<string>();

export const unreadIn = (scope: Scope) => readState.store.getState().scopes.get(scopeKey(scope));

/** Returns the scope in which a message is an unread mention. The relay can have corrected its thread. */
export const unreadMentioning = (id: string) =>
  [...readState.store.getState().scopes.values()].find(({ mentionIds }) => mentionIds.includes(id));

/** Selects from the scopes that have unread messages. Results are compared shallowly. */
export const useUnreadScopes = <T>(select: (scopes: Unread[]) => T) =>
  useStore(
    readState.store,
    useShallow(({ scopes }) => select([...scopes.values()])),
  );

/** Reports whether the first request for the counts has ended. */
export const useUnreadLoaded = () => useStore(readState.store, ({ loaded }) => loaded);

/** Reports whether counts may be missing, because their request has failed. */
export const useUnreadFailed = () => useStore(readState.store, ({ failed }) => failed);

/** Resolves when useUnreadLoaded becomes true. */
export const whenUnreadLoaded = () =>
  new Promise<void>((resolve) => {
    const check = () => {
      if (!readState.store.getState().loaded) return;
      stop();
      resolve();
    };
    const stop = readState.store.subscribe(check);
    check();
  });

export function total(scopes: Unread[], count: (scope: Unread) => number): number {
  return Math.min(
    scopes.reduce((sum, scope) => sum + count(scope), 0),
    maxUnread,
  );
}

/** Records that the user has seen a scope up to a message. */
export function markSeen(scope: Scope, message: string) {
  if (!held.has(scopeKey(scope))) readState.mark({ ...scope, message });
}

/** A list on screen would otherwise read again at once what a mark from any device has made unread. */
function updateHold(mark: Mark) {
  const key = scopeKey(mark);
  if (shown.has(key) && (mark.unread || mark.position)) held.add(key);
  else held.delete(key);
}

/** Saves marks that the user has asked for, and returns those that undo them. See ReadState.commit. */
export async function saveMarks(marks: Mark[]): Promise<Mark[]> {
  const before = new Set(held);
  marks.forEach(updateHold);
  try {
    return await readState.commit(marks);
  } catch (cause) {
    for (const mark of marks)
      updateHold({ ...mark, position: undefined, unread: before.has(scopeKey(mark)) });
    if (!isTransient(cause)) throw cause;
    throw new Error(t("This was not saved, because the relay could not be reached. Try again."), { cause });
  }
}

/** Marks the known messages of scopes as read. Those that are still on their way remain unread. */
export const markAllRead = (...scopes: Scope[]) =>
  saveMarks(
    scopes.flatMap(({ channel, thread }) => {
      const message = unreadIn({ channel, thread })?.last;
      return message ? { channel, thread, message } : [];
    }),
  );

/** Marks a message and all later ones as unread. markSeen then has no effect while the scope stays on screen. */
export const markUnread = (scope: Scope, message: string) => saveMarks([{ ...scope, message, unread: true }]);

/** Starts or stops counting a thread's replies. Those so far are marked as read. */
export const setFollowing = (scope: Scope, follow: boolean) => saveMarks([{ ...scope, follow }]);

export const useFollows = (root: string) => useStore(readState.store, () => readState.follows(root));

/** Returns the roots of the followed threads, most recently active first. */
export const useFollowedThreads = () =>
  useStore(
    readState.store,
    useShallow(({ threads }) => threads.filter(readState.follows)),
  );

export const { confirmThreads } = readState;

export const isHeld = (scope: Scope) => held.has(scopeKey(scope));

export const isShown = (scope: Scope) => shown.has(scopeKey(scope));

/** Records that a scope's messages are on screen, and returns a function to call when they no longer are. */
export function show(scope: Scope) {
  shown.add(scopeKey(scope));
  return () => {
    shown.delete(scopeKey(scope));
    held.delete(scopeKey(scope));
  };
}

/** Watches the channels that the user has probably joined, before the relay has listed them. */
export function watchAhead(ids: string[]) {
  joined = new Set(ids);
  for (const id of ids) watch(id);
}

/** Sets the channels that the user has joined, and watches them. */
export function watchJoined(channels: Channel[]) {
  const { loaded } = readState.store.getState();
  const before = joined;
  joined = new Set(channels.map(({ id }) => id));
  for (const { id, type } of channels) (listed && loaded && type === "direct" ? watchFromLatest : watch)(id);
  listed = true;
  const changed = [...before, ...joined].filter((id) => before.has(id) !== joined.has(id));
  if (changed.length > 0 && loaded) readState.refresh(changed);
  else if (joined.size === 0) readState.refresh(); // there is no subscription to catch up
}

/** Reports mentions in the channels whose other events the tab does not get. */
function followMentions(onUnread: (event: Event, arrival: Arrival) => void) {
  const filter = { kinds: [...messageKinds, Kind.MessageEdit], "#p": [me()], mentions: true, limit: 0 };
  let seen: string[] = [];
  subscribeForever({
    filters: [filter],
    onEvent: (event) => {
      const scope = scopeOf(event);
      if (!scope.channel || isWatched(scope.channel) || seen.includes(event.id)) return;
      if (event.pubkey === me() || !names(event, me())) return;
      seen = [...seen, event.id].slice(-maxUnread); // a resume can repeat an event
      readState.refresh([scope.channel]);
      const key = scopeKey(scope);
      onUnread(event, { ...scope, id: event.id, key, own: false, mention: true, counts: true });
    },
  });
}

/** Returns the arrival of another person's reply that is not unread, because the user does not follow it. */
function unfollowedReply(event: Event): Arrival | undefined {
  const scope = scopeOf(event);
  if (!scope.thread || readState.follows(scope.thread) || !joined.has(scope.channel)) return;
  if (!messageKinds.includes(event.kind) || event.pubkey === me()) return;
  return { ...scope, id: event.id, key: scopeKey(scope), own: false, mention: false, counts: false };
}

/** Keeps the counts up to date. It reports each new unread message, and each reply that may have a keyword. */
export function syncUnread(onUnread: (event: Event, arrival: Arrival) => void) {
  client = nonceTag().join(":");
  onChannelEvent((event) => {
    if (rowKinds.includes(event.kind)) noteMessage(scopeOf(event).channel);
    const arrival = readState.receive(event) ?? unfollowedReply(event);
    if (arrival) onUnread(event, arrival);
  });
  onCaughtUp(() => readState.refresh());
  subscribeForever({
    filters: [{ kinds: [Kind.ReadPositions], "#p": [me()], limit: 0 }],
    onEvent: (event) => {
      const saved = parseObject<{ marks: Mark[]; client: string }>(event.content);
      if (saved.client === client) return;
      saved.marks?.forEach(updateHold);
      readState.receiveMarks(saved.marks ?? []);
    },
  });
  followMentions(onUnread);
}

/** Loads all counts again, unless their first request is still on its way. */
export function refreshUnread() {
  if (readState.store.getState().loaded) readState.refresh();
}
