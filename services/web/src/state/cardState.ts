// The messages on the cards of the open pages. They are read as the user.
//
// A message without a holder is kept for its page's next visit, if the tab gets its channel's events. Whatever would
// load it again discards it instead.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { chunks } from "../relay/batch";
import { type Event, Kind, oldestFirst, tagValue } from "../relay/events";
import { isTransient } from "../relay/http";
import { paced } from "../relay/pace";
import type { Clock } from "../relay/timers";
import { deletedBy, rowKinds } from "./timeline";

/** The number of messages, and of edits, in a request. It covers a page on which every row has all cards. */
export const maxPerRequest = 250;

/** The number of messages that are kept without a holder. */
const maxKept = 500;

/** A message, and its latest edit. */
export interface Source {
  message: Event;
  edit?: Event;
}

/** A private, a deleted and an erased message are all "missing". "failed" means that the request failed. */
export type Loaded = Source | "missing" | "failed";

export interface Environment {
  clock: Clock;
  query(...filters: Filter[]): Promise<Event[]>;
  /** Reports whether all of a channel's events reach receive. */
  isWatched(channel: string): boolean;
}

const editsOf = (ids: string[]) => ({ kinds: [Kind.MessageEdit], "#e": ids, limit: maxPerRequest });
const isEdit = ({ kind }: Event) => kind === Kind.MessageEdit;

/** Loads the messages that cards show, and keeps them up to date. */
export class CardState {
  readonly store = create<ReadonlyMap<string, Loaded>>(() => new Map());
  /** The number of holders of each ID. */
  readonly #holders = new Map<string, number>();
  /** The IDs that are loaded and have no holder, oldest first. */
  readonly #kept = new Set<string>();
  /** The only request whose response counts for each ID. An earlier one can have outdated text. */
  readonly #latest = new Map<string, object>();
  /** The IDs whose request has yet to be sent. */
  readonly #queued = new Set<string>();
  /** Calls in quick succession share a request. */
  readonly #enqueue: (id: string) => void;

  constructor(private readonly environment: Environment) {
    const load = (ids: string[]) => {
      for (const id of ids) this.#queued.delete(id);
      const held = [...new Set(ids)].filter((id) => this.#holders.has(id));
      return Promise.all(chunks(held, maxPerRequest).map((group) => this.#load(group)));
    };
    this.#enqueue = paced(load, 0, environment.clock).add;
  }

  /** Keeps a message loaded until release is called. */
  hold(id: string) {
    const count = this.#holders.get(id) ?? 0;
    this.#holders.set(id, count + 1);
    if (count === 0 && !this.#kept.delete(id)) this.#reload(id);
  }

  /** Undoes one call of hold. */
  release(id: string) {
    const count = (this.#holders.get(id) ?? 0) - 1;
    if (count > 0) return void this.#holders.set(id, count);
    this.#holders.delete(id);
    const channel = this.#channelOf(id);
    const isCurrent = !this.#latest.delete(id) && !this.#queued.has(id);
    if (!channel || !isCurrent || !this.environment.isWatched(channel)) return this.#forget([id]);
    this.#kept.add(id);
    this.#forget([...this.#kept].slice(0, -maxKept));
  }

  /** Discards the messages without a holder whose channel matches. */
  forgetKept = (matches: (channel: string) => boolean = () => true) =>
    this.#forget([...this.#kept].filter((id) => matches(this.#channelOf(id))));

  /** Loads the messages again that a change to a channel can affect, or else all of them. */
  refresh = (change?: { channel: string; added: boolean }) => {
    for (const id of [...this.#holders.keys(), ...this.#kept]) {
      const channel = this.#channelOf(id);
      const mayAppear = !channel && (change?.added || this.#latest.has(id));
      if (!change || channel === change.channel || mayAppear) this.#reload(id);
    }
  };

  /** Returns "" unless the message is loaded. */
  #channelOf(id: string) {
    const loaded = this.store.getState().get(id);
    return typeof loaded === "object" ? tagValue(loaded.message, "h") : "";
  }

  #reload(id: string) {
    if (this.#kept.has(id)) return this.#forget([id]);
    this.#queued.add(id);
    this.#enqueue(id);
  }

  #forget(ids: string[]) {
    if (!ids.some((id) => this.store.getState().has(id))) return;
    const loaded = new Map(this.store.getState());
    for (const id of ids) {
      loaded.delete(id);
      this.#kept.delete(id);
    }
    this.store.setState(loaded, true);
  }

  /** Applies a live event. */
  receive = (event: Event) => {
    const deleted = deletedBy(event);
    if (event.kind === Kind.HistoryChanged)
      return this.forgetKept((channel) => channel === tagValue(event, "h"));
    for (const id of [...this.#holders.keys(), ...this.#kept]) {
      const loaded = this.store.getState().get(id);
      if (deleted.includes(id) && !this.#kept.has(id)) {
        this.#latest.delete(id);
        this.#set([id], () => "missing");
        continue;
      }
      const isEdited = isEdit(event) && tagValue(event, "e") === id;
      const losesEdit = typeof loaded === "object" && deleted.includes(loaded.edit?.id ?? "");
      const mayLoseEdit = deleted.length > 0 && this.#latest.has(id); // the response can have that edit
      const hasArrived = event.id === id && loaded === "missing";
      if (isEdited || losesEdit || mayLoseEdit || hasArrived || deleted.includes(id)) this.#reload(id);
    }
  };

  #set(ids: string[], resultOf: (id: string) => Loaded) {
    const loaded = new Map(this.store.getState());
    for (const id of ids) loaded.set(id, resultOf(id));
    this.store.setState(loaded, true);
  }

  async #load(ids: string[]) {
    const request = {};
    for (const id of ids) this.#latest.set(id, request);
    const current = () => ids.filter((id) => this.#latest.get(id) === request);
    try {
      const sources = await this.#fetch(ids);
      this.#set(current(), (id) => sources.get(id) ?? "missing");
      for (const id of current()) this.#latest.delete(id);
    } catch (error) {
      const kept = isTransient(error) ? this.store.getState() : undefined;
      this.#set(current(), (id) => kept?.get(id) ?? "failed");
      throw error;
    }
  }

  async #fetch(ids: string[]): Promise<Map<string, Source>> {
    const found = await this.environment.query({ ids, kinds: rowKinds, limit: ids.length }, editsOf(ids));
    const messages = found.filter((event) => !isEdit(event) && tagValue(event, "h"));
    const sources = new Map<string, Source>(messages.map((message) => [message.id, { message }]));
    const unedited = () => [...sources.keys()].filter((id) => !sources.get(id)?.edit);
    let edits = found.filter(isEdit);
    for (;;) {
      const asked = unedited().length;
      for (const edit of edits.sort(oldestFirst).reverse()) {
        const source = sources.get(tagValue(edit, "e"));
        if (source) source.edit ??= edit;
      }
      // The many edits of one message can fill a response, and hide the edit of another.
      const rest = unedited();
      if (edits.length < maxPerRequest || rest.length === 0 || rest.length === asked) return sources;
      edits = await this.environment.query(editsOf(rest));
    }
  }
}
