// The app's WebSocket. The nostr-tools relay client is not used because it cannot resume by cursor.

import { type Filter, matchFilters } from "nostr-tools/filter";
import { create } from "zustand";
import { clockOffsetMs, isClockError } from "./clock";
import { codesProtocol, RelayError } from "./errors";
import { type Event, Kind, parseObject } from "./events";
import { nonceTag, query, relayUrl, syncClock } from "./http";
import { backoffMs, hintMs } from "./retry";
import type { Code } from "./schema";
import { sign } from "./session";

const acknowledgeTimeoutMs = 20_000;
/** After a longer absence, starting over costs less than receiving everything that was missed (ADR 79). */
const maxResumeMs = 15 * 60_000;
/** The relay sends a cursor every 30 seconds, so a longer silence means that the link is dead. */
const idleTimeoutMs = 75_000;

interface Connection {
  /** "waiting" means that the relay is busy, and has told the app when to return. */
  status: "connecting" | "online" | "offline" | "waiting" | "denied";
  /** Why access was denied. */
  reason?: Rejection;
}

export const useConnection = create<Connection>(() => ({ status: "connecting" }));

export const isOnline = () => useConnection.getState().status === "online";

/** Whether the app is connected, but a subscription has yet to deliver what it missed. */
export const useCatchingUp = create(() => false);

/** Calls listener after each successful authentication, once live delivery has resumed. */
export const onOnline = (listener: () => void) =>
  useConnection.subscribe(() => isOnline() && afterResume(listener));

/**
 * Like onOnline, but skips a reconnect after a short absence. It suits data that has no live updates, and
 * that a lost connection therefore makes no older.
 */
export const onArrival = (listener: () => void) =>
  useConnection.subscribe(() => isOnline() && Date.now() - lastHeard > maxResumeMs && afterResume(listener));

/** A refusal that resending the same event will not change. */
export class Rejection extends RelayError {}

interface Subscription {
  filters: Filter[];
  /** Loads stored events of a kind that filters follows. A resume omits it, which saves the relay a query. */
  initial?: Filter[];
  /** Receives each event at least once. */
  onEvent(event: Event): void;
  /** Called when the cursor is too old, so events were missed. The subscription then starts over. */
  onGap?(): void;
  /** Called after the stored events, but not after a successful resume. */
  onStart?(): void;
  /** Called when the subscription is up to date: after onStart, and once all have resumed. */
  onCaughtUp?(): void;
  /** Resumes the subscription when access to one of its channels ends. */
  outlivesChannels?: boolean;
  /** Called when the relay refuses or revokes the subscription. */
  onRevoked?(): void;
}

type Frame =
  | ["AUTH", challenge: string]
  | ["OK", eventId: string, accepted: boolean, message: string, code?: Code]
  | ["EVENT", subscription: string, event: Event]
  | ["CURSOR", subscription: string, cursor: string]
  | ["CLOSED", subscription: string, message: string, code?: Code];

const socketUrl = () => relayUrl().replace(/^http/, "ws");

interface OpenSubscription extends Subscription {
  cursor: string;
  cursorTime?: number;
  caughtUp?: boolean;
  /** The number of times in a row that the relay has closed it, and the timer of the next attempt. */
  failures: number;
  timer?: number;
}

const subscriptions = new Map<string, OpenSubscription>();
/** The work that waits until live delivery has resumed. */
const deferred = new Set<() => void>();
const awaitingOk = new Map<string, (accepted: boolean, message: string, code?: Code) => void>();
let socket: WebSocket | undefined;
let timer: number | undefined; // the idle timeout while connected, and the backoff otherwise
let failures = 0;
let lastId = 0;
/** When the last cursor arrived, in Unix milliseconds. */
let lastHeard = 0;

const isRetryable = (message: string) => /^(error|rate-limited):/.test(message);

function send(...frame: unknown[]) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(frame));
}

function schedule(action: () => void, delayMs: number) {
  clearTimeout(timer);
  timer = window.setTimeout(action, delayMs);
}

/** Returns the subscriptions that have been live, and are not now. */
const interrupted = () =>
  [...subscriptions.values()].filter(({ cursorTime, caughtUp }) => cursorTime && !caughtUp);

/** Runs work once the subscriptions have resumed, so that its requests do not compete with new messages. */
function afterResume(work: () => void) {
  deferred.add(work);
  checkProgress();
}

function checkProgress() {
  const behind = interrupted();
  if (behind.length === 0) useCatchingUp.setState(false, true);
  // A subscription that the relay keeps refusing must not hold up everything else.
  if (!isOnline() || behind.some((subscription) => subscription.failures === 0)) return;
  for (const work of deferred) {
    deferred.delete(work);
    work();
  }
}

/** Opens the connection and keeps it open until access is denied. */
export function connect() {
  addEventListener("offline", () => socket && reconnect());
  addEventListener("online", () => useConnection.getState().status === "offline" && open());
  open();
}

function open() {
  if (socket) return;
  socket = new WebSocket(socketUrl(), codesProtocol);
  socket.onclose = ({ reason }) => reconnect(new RelayError(reason));
  socket.onmessage = ({ data }) => {
    schedule(reconnect, idleTimeoutMs);
    receive(JSON.parse(data));
  };
  schedule(reconnect, acknowledgeTimeoutMs);
}

function disconnect(state: Connection) {
  clearTimeout(timer);
  if (socket) socket.onclose = socket.onmessage = null;
  socket?.close();
  socket = undefined;
  for (const subscription of subscriptions.values()) subscription.caughtUp = false;
  useConnection.setState(state);
  for (const finish of awaitingOk.values()) finish(false, "error: the connection was lost");
}

function reconnect(cause?: unknown) {
  disconnect({ status: hintMs(cause) > 0 ? "waiting" : "offline" });
  schedule(open, backoffMs(++failures, cause));
}

async function authenticate(challenge: string) {
  const challenged = socket;
  const offsetMs = clockOffsetMs();
  try {
    const event = await sign(Kind.Auth, [
      ["relay", socketUrl()],
      ["challenge", challenge],
    ]);
    if (socket !== challenged) return;
    await exchange("AUTH", event);
    useCatchingUp.setState(interrupted().length > 0, true);
    useConnection.setState({ status: "online" });
    for (const id of subscriptions.keys()) sendRequest(id);
  } catch (error) {
    if (isClockError(error)) await syncClock();
    const isFinal = error instanceof Rejection && offsetMs === clockOffsetMs();
    if (isFinal) disconnect({ status: "denied", reason: error });
    else if (socket === challenged) reconnect(error);
  }
}

function receive(frame: Frame) {
  const subscription = subscriptions.get(frame[1]);
  switch (frame[0]) {
    case "AUTH":
      void authenticate(frame[1]);
      break;
    case "OK":
      awaitingOk.get(frame[1])?.(frame[2], frame[3], frame[4]);
      break;
    case "EVENT":
      subscription?.onEvent(frame[2]);
      break;
    case "CURSOR":
      handleCursor(frame[1], frame[2]);
      break;
    case "CLOSED":
      handleClosed(frame[1], frame[2], frame[3]);
  }
}

function handleCursor(id: string, cursor: string) {
  const subscription = subscriptions.get(id);
  if (!subscription) return;
  if (subscription.cursor === "") subscription.onStart?.();
  if (subscription.caughtUp) {
    // Only a later cursor shows that the subscription lasts. An overloaded relay may close it again at once.
    subscription.failures = 0;
  } else if (subscription.onCaughtUp) {
    deferred.add(subscription.onCaughtUp);
  }
  lastHeard = Date.now();
  subscription.cursor = cursor;
  subscription.cursorTime = lastHeard;
  subscription.caughtUp = true;
  // A login alone does not end the backoff, because the relay may accept it and then fail every read.
  if (interrupted().length === 0) failures = 0;
  checkProgress();
}

function handleClosed(id: string, reason: string, code?: Code) {
  const subscription = subscriptions.get(id);
  if (!subscription) return;
  if (isRetryable(reason)) {
    const delayMs = backoffMs(++subscription.failures, new RelayError(reason));
    subscription.timer = window.setTimeout(sendRequest, delayMs, id);
    subscription.caughtUp = false;
    useCatchingUp.setState(interrupted().length > 0, true);
  } else if (subscription.outlivesChannels && code === "channel_access_revoked") {
    sendRequest(id);
  } else if (subscription.cursor && reason.startsWith("invalid:")) {
    subscription.cursor = "";
    subscription.onGap?.();
    sendRequest(id);
  } else {
    subscriptions.delete(id);
    subscription.onRevoked?.();
  }
  checkProgress();
}

function sendRequest(id: string) {
  const subscription = subscriptions.get(id);
  if (!subscription || !isOnline()) return;
  clearTimeout(subscription.timer);
  if (subscription.cursor && Date.now() - (subscription.cursorTime ?? 0) > maxResumeMs) {
    subscription.cursor = "";
    subscription.onGap?.();
  }
  const { filters, initial = [], cursor } = subscription;
  const [first, ...rest] = cursor ? filters : [...filters, ...initial];
  subscription.caughtUp = false;
  send("REQ", id, { ...first, cursor }, ...rest);
}

/** Opens a subscription that survives reconnects, and returns a function that closes it. */
export function subscribe(subscription: Subscription) {
  const id = String(++lastId);
  subscriptions.set(id, { ...subscription, cursor: "", failures: 0 });
  sendRequest(id);
  return () => {
    if (subscriptions.delete(id)) send("CLOSE", id);
    checkProgress();
  };
}

const joining: Subscription[] = [];

/** Like subscribe, for as long as the page is open. Calls in one task share a subscription on the relay. */
export function subscribeForever(subscription: Subscription) {
  if (joining.push(subscription) > 1) return;
  queueMicrotask(() => {
    const parts = joining.splice(0);
    const each = (name: "onGap" | "onStart" | "onCaughtUp" | "onRevoked") => () => {
      for (const part of parts) part[name]?.();
    };
    subscribe({
      filters: parts.flatMap(({ filters }) => filters),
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
}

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

function exchange(label: "AUTH" | "EVENT", event: Event): Promise<string> {
  return new Promise((resolve, reject) => {
    const timeout = setTimeout(reconnect, acknowledgeTimeoutMs);
    awaitingOk.set(event.id, (accepted, message, code) => {
      clearTimeout(timeout);
      awaitingOk.delete(event.id);
      if (accepted) return resolve(message);
      const error = isRetryable(message) ? new RelayError(message, code) : new Rejection(message, code);
      if (label === "EVENT" && isClockError(error)) void syncClock(); // so that a retry succeeds
      reject(error);
    });
    send(label, event);
  });
}

/** Sends a signed event. After any error except a Rejection, the relay may still have stored it. */
export async function submit(event: Event): Promise<string> {
  if (!isOnline()) throw new Error("You are offline. Try again when the connection is back.");
  return exchange("EVENT", event);
}

/** Signs and sends an event. It returns the JSON response if the event is a command that has one. */
export async function publish(kind: number, tags: string[][], content = "", createdAt?: number) {
  const message = await submit(await sign(kind, [...tags, nonceTag()], content, createdAt));
  return parseObject<Record<string, string>>(message.replace(/^response:/, ""));
}
