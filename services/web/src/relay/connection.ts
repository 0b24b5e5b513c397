// The state machine of the app's WebSocket. The nostr-tools relay client is not used because it cannot
// resume by cursor.
//
//   connecting ──▶ online ◀──▶ offline or waiting
//
// A failed first attempt also leads to offline or waiting. A refused login leads to denied, which is final.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { t } from "../i18n";
import { isClockError } from "./clock";
import { Rejection, RelayError } from "./errors";
import type { Event } from "./events";
import { backoffMs, hintMs } from "./retry";
import type { ChannelStatus, Code } from "./schema";
import type { Clock } from "./timers";

/** It exceeds the 17.5 seconds for which the relay's login queue can hold a login. */
const acknowledgeTimeoutMs = 20_000;
/** After a longer absence, starting over costs less than receiving everything that was missed (ADR 79). */
const maxResumeMs = 15 * 60_000;
/** The relay sends a cursor every 30 seconds, so a longer silence is suspicious. */
const maxSilenceMs = 40_000;
/** How often the silence is measured. One long timer would not do, because timers stop while a device sleeps. */
const silenceCheckMs = 2000;
/** How long the relay has to answer a probe. */
export const probeTimeoutMs = 5000;
/** A filter that cannot match. The gateway answers it by itself, so a slow database does not delay a probe. */
const probeFilter = { ids: [] };

// React renders after each WebSocket frame, so resuming after hundreds of messages would freeze a
// phone. A Connection therefore queues events and routine cursors, and applies them in order in one
// task. Subscribers must not expect a render or a promise callback between two events. Any other
// frame flushes the queue, and so does a lost connection, so a cursor is never applied before its
// events. A hidden tab queues nothing, because browsers throttle its timers. The check for a dead
// socket counts a frame when it arrives.

/** How long a live event waits for others, so that a burst causes one render. It is one frame at 60 Hz. */
const liveDelayMs = 16;
/** The same for stored and missed events. The cursor that follows the last of them ends the wait. */
const catchUpDelayMs = 250;
/** The number of waiting frames at which they are applied without further delay. */
export const maxQueuedFrames = 1000;

/** The part of a WebSocket that a Connection uses. */
export type Socket = Pick<WebSocket, "send" | "close" | "onmessage" | "onclose">;

export interface Environment {
  clock: Clock;
  openSocket(): Socket;
  /** Signs the response to a challenge (NIP-42). */
  signChallenge(challenge: string): Promise<Event>;
  /** Returns the known error of the device's clock, in milliseconds. */
  clockOffsetMs(): number;
  /** Measures that error again. It does not fail. */
  syncClock(): Promise<unknown>;
  /** Reports whether the page is hidden. Browsers then delay timers by up to a minute. */
  isHidden(): boolean;
  /** Reports an exception that a subscriber has thrown. */
  reportError(error: unknown): void;
}

interface State {
  /** "waiting" means that the relay is busy, and has told the app when to return. */
  status: "connecting" | "online" | "offline" | "waiting" | "denied";
  /** Why access was denied. */
  reason?: Rejection;
}

export interface Subscription {
  filters: Filter[];
  /** Loads stored events of a kind that filters follows. A resume omits it, which saves the relay a query. */
  initial?: Filter[];
  /** Receives each event at least once. */
  onEvent(event: Event): void;
  /** Asks for the status of the subscription's one channel, which is null if that is missing or hidden. */
  onStatus?(status: ChannelStatus | null): void;
  /** Called when the cursor is too old, so events were missed. The subscription then starts over. */
  onGap?(): void;
  /** Called after the stored events, but not after a successful resume. */
  onStart?(): void;
  /** Called when the subscription is up to date: after onStart, and once all have resumed. */
  onCaughtUp?(): void;
  /** Resumes the subscription when access to one of its channels is revoked. */
  outlivesChannels?: boolean;
  /** Called when the relay refuses or revokes the subscription. */
  onRevoked?(): void;
}

interface OpenSubscription extends Subscription {
  cursor: string;
  cursorTime?: number;
  caughtUp?: boolean;
  /** The number of times in a row that the relay has closed the subscription. */
  failures: number;
  cancelRetry?(): void;
}

type Frame =
  | ["AUTH", challenge: string]
  | ["OK", eventId: string, accepted: boolean, message: string, code?: Code]
  | ["EVENT", subscription: string, event: Event]
  | ["READ", id: string]
  | ["STATUS", subscription: string, status: ChannelStatus | null]
  | ["CURSOR", subscription: string, cursor: string]
  | ["CLOSED", subscription: string, message: string, code?: Code];

const isRetryable = (message: string) => /^(error|rate-limited):/.test(message);

/** A connection to the relay that reconnects, and resumes its subscriptions, until access is denied. */
export class Connection {
  readonly store = create<State>(() => ({ status: "connecting" }));
  /** Whether the app is connected, but a subscription has yet to deliver what it missed. */
  readonly catchingUp = create(() => false);
  #subscriptions = new Map<string, OpenSubscription>();
  /** The work that waits until live delivery has resumed. */
  #deferred = new Set<() => void>();
  #awaitingOk = new Map<string, (accepted: boolean, message: string, code?: Code) => void>();
  #started = false;
  #socket?: Socket;
  /** The current socket's challenge, once it has arrived. */
  #challenge?: string;
  #probing = false;
  /** Cancels the one timer: a deadline or the silence check while there is a socket, or else the backoff. */
  #cancelTimer = () => {};
  /** The frames that have arrived and have yet to be applied, oldest first. */
  #queue: Frame[] = [];
  #cancelFlush?: () => void;
  #failures = 0;
  #lastId = 0;
  #lastCursorTime = 0;

  constructor(private readonly environment: Environment) {}

  isOnline = () => this.store.getState().status === "online";

  /** Calls listener after each successful authentication, once live delivery has resumed. */
  onOnline = (listener: () => void) =>
    this.store.subscribe(() => this.isOnline() && this.#afterResume(listener));

  /**
   * Like onOnline, but skips a reconnect after a short absence. It suits data that has no live updates, and
   * that a lost connection therefore makes no older.
   */
  onArrival = (listener: () => void) =>
    this.store.subscribe(() => {
      if (this.isOnline() && this.#now() - this.#lastCursorTime > maxResumeMs) this.#afterResume(listener);
    });

  /** Opens the socket ahead of start, to save a round trip. It does not log in, and a failure has no effect. */
  preconnect = () => this.#open();

  start() {
    this.#started = true;
    if (this.#challenge === undefined) this.#open();
    else void this.#authenticate(this.#challenge);
  }

  /** Replaces the socket at once, because the session that it logged in with has been replaced. */
  logInAgain() {
    this.#disconnect({ status: "offline" });
    this.#open();
  }

  /** Waits until the app is online, but no longer than a login can take. */
  untilOnline = () =>
    new Promise<void>((resolve) => {
      if (this.isOnline()) return resolve();
      const finish = () => {
        stop();
        cancel();
        resolve();
      };
      const stop = this.store.subscribe(() => this.isOnline() && finish());
      const cancel = this.environment.clock.after(acknowledgeTimeoutMs, finish);
    });

  /** Closes the socket, because the device has lost its network. */
  goOffline() {
    if (this.#socket) this.#reconnect();
  }

  /**
   * Checks the connection after the device has woken up or changed networks, either of which can kill a
   * socket silently. It leaves a login in progress alone, which could lose its place in the relay's queue.
   */
  wake() {
    const { status } = this.store.getState();
    if (status === "online") this.#probe();
    else if (this.#socket && this.#challenge === undefined) this.#expectFrame(probeTimeoutMs);
    else if (status === "offline") this.#open();
  }

  /** Opens a subscription that survives reconnects, and returns a function that closes it. */
  subscribe = (subscription: Subscription) => {
    const id = String(++this.#lastId);
    this.#subscriptions.set(id, { ...subscription, cursor: "", failures: 0 });
    this.#sendRequest(id);
    return () => {
      if (this.#subscriptions.delete(id) && this.isOnline()) this.#send("CLOSE", id);
      this.#checkProgress();
    };
  };

  /** Sends a signed event. After any error except a Rejection, the relay may still have stored it. */
  submit = async (event: Event): Promise<string> => {
    if (!this.isOnline()) throw new Error(t("You are offline. Try again when the connection is back."));
    return this.#exchange(event.id, "EVENT", event);
  };

  /** Moves read positions. The app must be online, and must wait for the result before the next call. */
  markRead = async (update: object) => {
    const id = String(++this.#lastId);
    await this.#exchange(id, "READ", id, update);
  };

  /** Applies the waiting frames in order. React renders once for all changes in one task. */
  flush = () => {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    for (let frame = this.#queue.shift(); frame; frame = this.#queue.shift()) {
      try {
        this.#receive(frame);
      } catch (error) {
        this.environment.reportError(error);
      }
    }
  };

  #now = () => this.environment.clock.now();

  #send(...frame: unknown[]) {
    this.#socket?.send(JSON.stringify(frame));
  }

  #schedule(delayMs: number, action: () => void) {
    this.#cancelTimer();
    this.#cancelTimer = this.environment.clock.after(delayMs, action);
  }

  #expectFrame(timeoutMs: number) {
    this.#schedule(timeoutMs, () => this.#reconnect());
  }

  #probe() {
    if (this.#probing) return;
    this.#probing = true;
    this.#send("REQ", "probe", probeFilter);
    this.#expectFrame(probeTimeoutMs);
  }

  #watchSilence(since: number) {
    this.#schedule(silenceCheckMs, () => {
      if (Math.abs(this.#now() - since) < maxSilenceMs) this.#watchSilence(since);
      else if (this.isOnline()) this.#probe();
      else this.#expectFrame(maxSilenceMs); // the signer may be waiting for the user's approval
    });
  }

  #open() {
    if (this.#socket) return;
    this.#socket = this.environment.openSocket();
    this.#socket.onclose = ({ reason }) => this.#reconnect(new RelayError(reason));
    this.#socket.onmessage = ({ data }) => {
      this.#probing = false;
      this.#watchSilence(this.#now());
      this.#enqueue(JSON.parse(data));
    };
    this.#expectFrame(acknowledgeTimeoutMs);
  }

  #closeSocket() {
    this.#cancelTimer();
    if (this.#socket) Object.assign(this.#socket, { onclose: null, onmessage: null }).close();
    this.#socket = undefined;
    this.#challenge = undefined;
    this.#probing = false;
  }

  #disconnect(state: State) {
    this.flush();
    this.#closeSocket();
    for (const subscription of this.#subscriptions.values()) subscription.caughtUp = false;
    this.store.setState(state);
    for (const finish of this.#awaitingOk.values()) finish(false, `error: ${t("The connection was lost")}`);
  }

  #reconnect(cause?: unknown) {
    if (!this.#started) return this.#closeSocket();
    this.#disconnect({ status: hintMs(cause) > 0 ? "waiting" : "offline" });
    this.#schedule(backoffMs(++this.#failures, cause), () => this.#open());
  }

  async #authenticate(challenge: string) {
    const challenged = this.#socket;
    const offsetMs = this.environment.clockOffsetMs();
    try {
      const event = await this.environment.signChallenge(challenge);
      if (this.#socket !== challenged) return;
      await this.#exchange(event.id, "AUTH", event);
      if (this.#socket !== challenged) return;
      this.catchingUp.setState(this.#interrupted().length > 0, true);
      const waiting = [...this.#subscriptions.keys()]; // a listener's new subscription sends its own request
      this.store.setState({ status: "online" });
      for (const id of waiting) this.#sendRequest(id);
    } catch (error) {
      const isFinal = error instanceof Rejection && offsetMs === this.environment.clockOffsetMs();
      if (isFinal) this.#disconnect({ status: "denied", reason: error });
      else if (this.#socket === challenged) this.#reconnect(error);
    }
  }

  /** Sends a frame, and waits for the response that has the ID. */
  async #exchange(id: string, ...frame: unknown[]): Promise<string> {
    const [accepted, message, code] = await new Promise<[boolean, string, Code?]>((resolve) => {
      const cancel = this.environment.clock.after(acknowledgeTimeoutMs, () => this.#reconnect());
      const earlier = this.#awaitingOk.get(id);
      this.#awaitingOk.set(id, (...response) => {
        cancel();
        this.#awaitingOk.delete(id);
        earlier?.(...response);
        resolve(response);
      });
      this.#send(...frame);
    });
    if (accepted) return message;
    const error = isRetryable(message) ? new RelayError(message, code) : new Rejection(message, code);
    if (isClockError(error)) await this.environment.syncClock(); // so that a retry succeeds
    throw error;
  }

  /**
   * Delays events and routine cursors. Any other frame is applied at once, after those before it. A promise
   * that it resolves therefore continues before the next frame is applied.
   */
  #enqueue(frame: Frame) {
    this.#queue.push(frame);
    const isLive = this.#subscriptions.get(frame[1])?.caughtUp;
    const canWait = frame[0] === "EVENT" || (frame[0] === "CURSOR" && isLive);
    if (!canWait || this.environment.isHidden() || this.#queue.length >= maxQueuedFrames) this.flush();
    else
      this.#cancelFlush ??= this.environment.clock.after(isLive ? liveDelayMs : catchUpDelayMs, this.flush);
  }

  #receive(frame: Frame) {
    switch (frame[0]) {
      case "AUTH":
        this.#challenge = frame[1];
        if (this.#started) void this.#authenticate(frame[1]);
        break;
      case "OK":
        this.#awaitingOk.get(frame[1])?.(frame[2], frame[3], frame[4]);
        break;
      case "READ":
        this.#awaitingOk.get(frame[1])?.(true, "");
        break;
      case "EVENT":
        this.#subscriptions.get(frame[1])?.onEvent(frame[2]);
        break;
      case "STATUS":
        this.#subscriptions.get(frame[1])?.onStatus?.(frame[2]);
        break;
      case "CURSOR":
        this.#handleCursor(frame[1], frame[2]);
        break;
      case "CLOSED":
        this.#awaitingOk.get(frame[1])?.(false, frame[2], frame[3]);
        this.#handleClosed(frame[1], frame[2], frame[3]);
    }
  }

  /** Returns the subscriptions that have been live, and are not now. */
  #interrupted() {
    return [...this.#subscriptions.values()].filter(({ cursorTime, caughtUp }) => cursorTime && !caughtUp);
  }

  /** Runs work once the subscriptions have resumed, so that its requests do not compete with new messages. */
  #afterResume(work: () => void) {
    this.#deferred.add(work);
    this.#checkProgress();
  }

  #checkProgress() {
    const behind = this.#interrupted();
    if (behind.length === 0) this.catchingUp.setState(false, true);
    // A subscription that the relay keeps refusing must not hold up everything else.
    if (!this.isOnline() || behind.some(({ failures }) => failures === 0)) return;
    for (const work of this.#deferred) {
      this.#deferred.delete(work);
      work();
    }
  }

  #handleCursor(id: string, cursor: string) {
    const subscription = this.#subscriptions.get(id);
    if (!subscription) return;
    if (subscription.cursor === "") subscription.onStart?.();
    if (subscription.caughtUp) {
      // Only a later cursor shows that the subscription lasts. An overloaded relay may close it again at once.
      subscription.failures = 0;
    } else if (subscription.onCaughtUp) {
      this.#deferred.add(subscription.onCaughtUp);
    }
    this.#lastCursorTime = this.#now();
    subscription.cursor = cursor;
    subscription.cursorTime = this.#lastCursorTime;
    subscription.caughtUp = true;
    // A login alone does not reset the backoff, because the relay may accept it and then fail every read.
    if (this.#interrupted().length === 0) this.#failures = 0;
    this.#checkProgress();
  }

  #handleClosed(id: string, reason: string, code?: Code) {
    const subscription = this.#subscriptions.get(id);
    if (!subscription) return;
    if (code === "credential_ended") {
      this.#reconnect(); // another tab may have replaced the session, and otherwise the login is denied
    } else if (isRetryable(reason)) {
      const delayMs = backoffMs(++subscription.failures, new RelayError(reason));
      subscription.cancelRetry = this.environment.clock.after(delayMs, () => this.#sendRequest(id));
      subscription.caughtUp = false;
      this.catchingUp.setState(this.#interrupted().length > 0, true);
    } else if (subscription.outlivesChannels && code === "channel_access_revoked") {
      this.#sendRequest(id);
    } else if (subscription.cursor && reason.startsWith("invalid:")) {
      subscription.cursor = "";
      subscription.onGap?.();
      this.#sendRequest(id);
    } else {
      this.#subscriptions.delete(id);
      subscription.onRevoked?.();
    }
    this.#checkProgress();
  }

  #sendRequest(id: string) {
    const subscription = this.#subscriptions.get(id);
    if (!subscription || !this.isOnline()) return;
    subscription.cancelRetry?.();
    if (subscription.cursor && this.#now() - (subscription.cursorTime ?? 0) > maxResumeMs) {
      subscription.cursor = "";
      subscription.onGap?.();
    }
    const { filters, initial = [], cursor } = subscription;
    const [first, ...rest] = cursor ? filters : [...filters, ...initial];
    subscription.caughtUp = false;
    const status = subscription.onStatus && !cursor ? true : undefined;
    this.#send("REQ", id, { ...first, cursor, status }, ...rest);
  }
}
