// The user's unsent messages. A message is in local storage from Enter until the relay acknowledges it:
//
//   stored ──▶ names looked up, and signed ──▶ stored again ──▶ submitted ──▶ removed
//
// The signed event is stored before it is submitted, and resending it is idempotent. A lost
// acknowledgment, a reload or a second tab therefore creates no duplicate. Each channel sends one message
// at a time, which keeps the order.

import { type EventTemplate, getEventHash } from "nostr-tools/pure";
import { create } from "zustand";
import { isClockError } from "../relay/clock";
import { codeOf, Rejection } from "../relay/errors";
import { type Event, parseObject, tagValue, threadRoot } from "../relay/events";
import { nonceTag } from "../relay/http";
import { backoffMs, sleep } from "../relay/retry";
import type { Code } from "../relay/schema";
import type { Clock } from "../relay/timers";

export const keyPrefix = "unsent:";
/** Version 0.5.0 stored bare events under this prefix, and its open tabs would misread anything else. */
const previousKeyPrefix = "outbox:";
/** How far a message may be dated ahead, to sort after the previous messages. */
const maxLeadSeconds = 60;
/** An older message may no longer be meant, so the user must confirm it. */
const maxWaitSeconds = 24 * 60 * 60;
/** How long a write to local storage may take to reach the other tabs. */
const storageDelayMs = 50;

export interface Message<Lookup> {
  channel: string;
  kind: number;
  content: string;
  /** The tags that are known now, without the h tag. */
  tags: string[][];
  /** Set if the final tags need a request. It must survive JSON. */
  lookup?: Lookup;
}

export interface Entry<Lookup> {
  /** The key in local storage. Unlike the event's ID, it never changes. */
  key: string;
  /** Increases with each message. */
  order: number;
  /** Its sig is empty until it is signed. Signing can change its time, tags and ID. */
  event: Event;
  lookup?: Lookup;
  /**
   * Why the message cannot be sent without the user. It holds back the later messages of its thread,
   * up to the order in holds. Usually, those are the messages that were written before it failed.
   */
  failure?: { message: string; code?: Code; holds: number };
}

export interface Environment<Lookup> {
  clock: Clock;
  storage(): Pick<Storage, "length" | "key" | "getItem" | "setItem" | "removeItem">;
  me(): string;
  /** Returns the relay's time in Unix seconds. */
  now(): number;
  isOnline(): boolean;
  /** Returns a message's final tags, without the h tag. */
  lookUp(lookup: Lookup, content: string): Promise<string[][]>;
  sign(template: EventTemplate): Promise<Event>;
  submit(event: Event): Promise<unknown>;
  /** Returns the latest messages that the user has seen in a channel or thread. */
  recentRows(channel: string, thread?: string): Event[];
  onAccepted(event: Event): void;
}

const channelOf = ({ event }: Entry<unknown>) => tagValue(event, "h");

/** Reports whether a message waits for the user to retry or discard an earlier message. */
export const isHeld = (entry: Entry<unknown>, entries: Entry<unknown>[]) =>
  entries.some(
    (earlier) =>
      earlier.order < entry.order &&
      entry.order <= (earlier.failure?.holds ?? 0) &&
      channelOf(earlier) === channelOf(entry) &&
      threadRoot(earlier.event) === threadRoot(entry.event),
  );

const unsigned = <Lookup>(entry: Entry<Lookup>) => ({ ...entry, event: { ...entry.event, sig: "" } });

/** One tab's view of the unsent messages, which all tabs share. */
export class OutboxQueue<Lookup> {
  /** entries is in order. stalled has the keys of the entries whose last lookup failed. */
  readonly store = create(() => ({ entries: [] as Entry<Lookup>[], stalled: [] as string[] }));
  /** The entries by their JSON. An entry keeps its identity for as long as it is unchanged. */
  #parsed = new Map<string, Entry<Lookup>>();
  /** The channels that are sending, with the functions that cut their backoff short. */
  #sending = new Map<string, () => void>();
  #lastSent?: Event;

  constructor(private readonly environment: Environment<Lookup>) {}

  /** Takes over the messages that version 0.5.0 left unsent, and loads all messages. */
  restore() {
    const storage = this.environment.storage();
    for (const [previousKey, json] of this.#stored(previousKeyPrefix)) {
      const event = parseObject<Event>(json) as Event;
      storage.removeItem(previousKey);
      try {
        this.#write({ key: keyPrefix + event.id, order: 1000 * event.created_at, event });
      } catch {
        storage.setItem(previousKey, json); // the storage is full
      }
    }
    this.reload();
  }

  /** Reads the entries from storage, which another tab may have changed. */
  reload(): Entry<Lookup>[] {
    const texts = this.#stored(keyPrefix).map(([, json]) => json);
    if (texts.length !== this.#parsed.size || texts.some((json) => !this.#parsed.has(json))) {
      const parse = (json: string) =>
        this.#parsed.get(json) ?? (parseObject(json) as unknown as Entry<Lookup>);
      this.#parsed = new Map(texts.map((json) => [json, parse(json)]));
      const entries = [...this.#parsed.values()]
        .filter(({ event }) => Array.isArray(event?.tags))
        .sort((a, b) => a.order - b.order || a.key.localeCompare(b.key));
      this.store.setState(({ stalled }) => ({
        entries,
        stalled: stalled.filter((key) => entries.some((entry) => entry.key === key && entry.lookup)),
      }));
    }
    return this.store.getState().entries;
  }

  /** Stores a message, and sends it when possible. If the storage is full, it throws and keeps nothing. */
  add({ channel, kind, content, tags, lookup }: Message<Lookup>) {
    const entries = this.reload();
    const nonce = nonceTag();
    const template = {
      kind,
      content,
      tags: [["h", channel], ...tags, nonce],
      pubkey: this.environment.me(),
      created_at: this.#timestamp(channel, threadRoot({ tags })),
    };
    const event = { ...template, id: getEventHash(template), sig: "" };
    const order = Math.max(this.environment.clock.now(), (entries.at(-1)?.order ?? 0) + 1);
    try {
      this.#write({ key: keyPrefix + nonce[1], order, event, lookup });
    } catch (cause) {
      throw new Error("The message was not sent, because this browser's storage is full.", { cause });
    }
    void this.#send(channel);
  }

  /** Sends all messages that can be sent, without waiting for a backoff. */
  flush = () => {
    for (const channel of new Set(this.reload().map(channelOf))) {
      this.#sending.get(channel)?.();
      void this.#send(channel);
    }
  };

  /** Sends a failed message again. It keeps its place among the unsent messages. */
  retry(entry: Entry<Lookup>) {
    const event = entry.event.sig ? entry.event : { ...entry.event, created_at: this.environment.now() };
    this.#replace(entry, { ...entry, event, failure: undefined });
    this.flush();
  }

  /** Sends a message with the tags that were known when it was written. */
  skipLookup(entry: Entry<Lookup>) {
    this.#replace(entry, { ...entry, lookup: undefined });
    this.flush();
  }

  discard({ key }: Entry<Lookup>) {
    this.environment.storage().removeItem(key);
    this.flush();
  }

  /** Returns the keys that have a prefix, with their values. */
  #stored(prefix: string): [string, string][] {
    const storage = this.environment.storage();
    return Array.from({ length: storage.length }, (_, i) => storage.key(i) ?? "")
      .filter((key) => key.startsWith(prefix))
      .map((key) => [key, storage.getItem(key) ?? ""]);
  }

  #write(entry: Entry<Lookup>) {
    this.environment.storage().setItem(entry.key, JSON.stringify(entry));
    this.reload();
  }

  /** Does nothing if the user or another tab has changed or removed the entry in the meantime. */
  #replace(entry: Entry<Lookup>, next: Entry<Lookup>) {
    if (this.reload().includes(entry)) this.#write(next);
  }

  #fail(entry: Entry<Lookup>, error: unknown, next = entry) {
    const message = error instanceof Error ? error.message : String(error);
    // A message that only needs a new date will be accepted, so no message should overtake it.
    const holds = isClockError(error) ? Number.MAX_SAFE_INTEGER : (this.reload().at(-1)?.order ?? 0);
    this.#replace(entry, { ...next, failure: { message, code: codeOf(error), holds } });
  }

  /** Other clients sort by whole seconds, so a quick response must be dated ahead. */
  #timestamp(channel: string, thread?: string): number {
    const now = this.environment.now();
    const recent = [...this.environment.recentRows(channel, thread), this.#lastSent ?? { created_at: 0 }];
    const candidates = recent.map((event) => event.created_at + 1);
    return Math.max(now, ...candidates.filter((time) => time <= now + maxLeadSeconds));
  }

  #next(channel: string) {
    const entries = this.reload();
    return entries.find((entry) => channelOf(entry) === channel && !entry.failure && !isHeld(entry, entries));
  }

  async #send(channel: string) {
    if (this.#sending.has(channel)) return;
    this.#sending.set(channel, () => {});
    let failures = 0;
    for (let entry = this.#next(channel); entry && this.environment.isOnline(); entry = this.#next(channel)) {
      try {
        await (entry.event.sig ? this.#submit(entry) : this.#sign(entry));
        failures = 0;
      } catch (error) {
        await new Promise<void>((resolve) => {
          this.#sending.set(channel, resolve);
          this.environment.clock.after(backoffMs(++failures, error), resolve);
        });
      }
    }
    this.#sending.delete(channel);
  }

  async #finalTags({ key, event, lookup }: Entry<Lookup>): Promise<string[][]> {
    if (!lookup) return event.tags;
    try {
      const tags = await this.environment.lookUp(lookup, event.content);
      return [...event.tags.slice(0, 1), ...tags, ...event.tags.slice(-1)]; // between h and nonce
    } catch (error) {
      this.store.setState(({ stalled }) => ({ stalled: [...new Set([...stalled, key])] }));
      throw error;
    }
  }

  async #sign(entry: Entry<Lookup>) {
    const { kind, content, created_at: writtenAt } = entry.event;
    if (this.environment.now() - writtenAt > maxWaitSeconds)
      return this.#fail(entry, "It has waited for over a day.");
    const tags = await this.#finalTags(entry);
    if (!this.reload().includes(entry)) return;
    const created_at = this.#timestamp(channelOf(entry), threadRoot(entry.event));
    let event: Event;
    try {
      event = await this.environment.sign({ kind, content, tags, created_at });
    } catch (error) {
      return this.#fail(entry, error);
    }
    this.#replace(entry, { ...entry, event, lookup: undefined });
    // If two tabs have signed the message at the same moment, both then read the last tab's event. A Web
    // Lock would need HTTPS, and a suspended tab that held it would keep the other tabs from sending.
    await sleep(storageDelayMs, this.environment.clock);
  }

  async #submit(entry: Entry<Lookup>) {
    const { event } = entry;
    try {
      await this.environment.submit(event);
    } catch (error) {
      if (!(error instanceof Rejection)) throw error;
      // An event that is too old needs a new date, and so a new ID. Only the user may decide on that, because
      // the relay may have stored the event earlier, and someone may have deleted it since.
      return this.#fail(entry, error, isClockError(error) ? unsigned(entry) : entry);
    }
    this.#lastSent = event;
    this.environment.onAccepted(event);
    this.environment.storage().removeItem(entry.key);
  }
}
