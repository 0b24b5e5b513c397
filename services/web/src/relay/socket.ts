// Connects the app's one Connection to the browser.

import { type Filter, matchFilters } from "nostr-tools/filter";
import { batch } from "./batch";
import { clockOffsetMs } from "./clock";
import { Connection, type Subscription } from "./connection";
import { codesProtocol, Rejection } from "./errors";
import { type Event, Kind, parseObject } from "./events";
import { api, nonceTag, query, relayUrl, syncClock } from "./http";
import { noteLiveEvent } from "./pace";
import type { ReadUpdate } from "./schema";
import {
  answerChallenge,
  me,
  onNewSession,
  renewSession,
  sessionSecret,
  sign,
  survivesSession,
} from "./session";
import { withRecentSignIn } from "./signInAgain";
import { systemClock } from "./timers";

const socketUrl = () => relayUrl().replace(/^http/, "ws");

/** The session of the latest login, which is "" if that was signed. */
let loggedInWith: string | undefined;

const connection = new Connection({
  clock: systemClock,
  openSocket: () => new WebSocket(socketUrl(), codesProtocol),
  signChallenge: async (challenge) => {
    loggedInWith = await sessionSecret();
    return answerChallenge(loggedInWith, socketUrl(), challenge);
  },
  clockOffsetMs,
  syncClock,
  isHidden: () => document.hidden,
  reportError: (error) => reportError(error),
});

export const {
  store: useConnection,
  catchingUp: useCatchingUp,
  isOnline,
  onOnline,
  onArrival,
  preconnect,
} = connection;

/** Live events that change no list or message, so that they cause no paced request. */
const quietKinds: number[] = [Kind.Presence, Kind.ReadPositions, Kind.NotificationsChanged];

/** Opens a subscription, and returns a function that closes it. */
export function subscribe(subscription: Subscription) {
  let isLive = false;
  return connection.subscribe({
    ...subscription,
    onStart: () => {
      isLive = true;
      subscription.onStart?.();
    },
    onEvent: (event) => {
      if (isLive && event.pubkey !== me() && !quietKinds.includes(event.kind)) noteLiveEvent();
      subscription.onEvent(event);
    },
  });
}

/** Sends a signed event. After any error except a Rejection, the relay may still have stored it. */
export const submit = (event: Event) =>
  withRecentSignIn(() => connection.submit(event), connection.untilOnline);

/** Logs in, and keeps the connection open until access is denied. */
export function connect() {
  addEventListener("offline", () => connection.goOffline());
  addEventListener("online", () => connection.wake());
  addEventListener("pageshow", ({ persisted }) => persisted && connection.wake());
  addEventListener("visibilitychange", () => (document.hidden ? connection.flush() : connection.wake()), {
    capture: true,
  });
  onNewSession(() => {
    if (loggedInWith === undefined) return; // the first login waits for the session
    if (useConnection.getState().status === "denied") location.reload();
    else connection.logInAgain();
  });
  useConnection.subscribe(async ({ status, reason }) => {
    if (!loggedInWith) return;
    if (status === "online") await renewSession().catch(console.warn);
    else if (
      status === "denied" &&
      reason?.code === "credential_ended" &&
      (await survivesSession(loggedInWith))
    )
      connection.logInAgain();
  });
  connection.start();
}

/** Joins the filters for live events that differ only in their kinds, because a subscription can have only ten. */
function joinKinds(filters: Filter[]): Filter[] {
  const joined = new Map<string | Filter, Filter>();
  for (const filter of filters) {
    const key = filter.limit === 0 && filter.kinds ? JSON.stringify({ ...filter, kinds: [] }) : filter;
    const earlier = joined.get(key)?.kinds;
    joined.set(key, earlier ? { ...filter, kinds: [...earlier, ...(filter.kinds ?? [])] } : filter);
  }
  return [...joined.values()];
}

/** Like subscribe, for as long as the page is open. Calls in one task share a subscription on the relay. */
export const subscribeForever = batch((parts: Subscription[]) => {
  const each = (name: "onGap" | "onStart" | "onCaughtUp" | "onRevoked") => () => {
    for (const part of parts) part[name]?.();
  };
  subscribe({
    filters: joinKinds(parts.flatMap(({ filters }) => filters)),
    initial: parts.flatMap(({ initial = [] }) => initial),
    onEvent: (event) => {
      for (const part of parts) if (matchFilters(part.filters, event)) part.onEvent(event);
    },
    onGap: each("onGap"),
    onStart: each("onStart"),
    onCaughtUp: each("onCaughtUp"),
    onRevoked: each("onRevoked"),
  });
});

/** Reads stored events on the socket. It resolves to undefined if the relay refuses. */
function readStored(filters: Filter[]): Promise<Event[] | undefined> {
  return new Promise((resolve) => {
    const events = new Map<string, Event>();
    const close = subscribe({
      filters,
      onEvent: (event) => events.set(event.id, event),
      onStart: () => {
        close();
        resolve([...events.values()]);
      },
      onRevoked: () => resolve(undefined),
    });
  });
}

/** Like query, but prefers the socket, where a request needs no authentication of its own. */
export async function queryStored(...filters: Filter[]): Promise<Event[]> {
  const events = isOnline() ? await readStored(filters) : undefined;
  return events ?? query(...filters);
}

/** Moves read positions. Like queryStored, it prefers the socket, and leaves it to HTTP to explain a refusal. */
export async function markRead(update: ReadUpdate) {
  try {
    if (isOnline()) return await connection.markRead(update);
  } catch (error) {
    if (!(error instanceof Rejection)) throw error;
  }
  await api("POST /api/read", { body: update });
}

/** Signs and sends an event. It returns the JSON response if the event is a command that has one. */
export async function publish(kind: number, tags: string[][], content = "", createdAt?: number) {
  // A second attempt is signed anew, because a sign-in can take longer than an event's date is accepted.
  const send = async () => connection.submit(await sign(kind, [...tags, nonceTag()], content, createdAt));
  const message = await withRecentSignIn(send, connection.untilOnline);
  return parseObject<Record<string, string>>(message.replace(/^response:/, ""));
}
