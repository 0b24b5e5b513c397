// A bounded window onto a channel or thread, in the order in which the relay received the messages.

import { createStore } from "zustand";
import { type Event, Kind, tagValue } from "../relay/events";
import { HttpError } from "../relay/http";
import { knownRoot } from "./threads";
import { deletedBy, isPlaceholder, isRow, isRowOf, placeholder, type Scope, summarizedBy } from "./timeline";

export const pageSize = 50;
/** A window that exceeds maxRows is trimmed to trimmedRows. */
export const maxRows = 400;
const trimmedRows = 250;

/** Selects a page relative to an event. Without any field, it selects the newest page. */
export interface Anchor {
  before?: string;
  after?: string;
  around?: string;
}

export interface Page {
  /** In arrival order. Events that are neither rows nor placeholders serve only as anchors. */
  entries: Event[];
  /** The first message of a thread, unless it was deleted. */
  root?: Event;
  hasOlder: boolean;
  hasNewer: boolean;
}

export interface Source {
  /** Fails with status 404 if the anchor has been deleted, and has left no placeholder. */
  fetchPage(anchor: Anchor): Promise<Page>;
  hasReplies(id: string): boolean;
  /** Calls invalidate after a live event whose effect only the relay knows. It may combine calls. */
  schedule(invalidate: () => void): void;
  /** Receives the loaded entries that a later page lacked. */
  onVanished?(entries: Event[]): void;
}

export interface HistoryState {
  rows: Event[];
  hasOlder: boolean;
  hasNewer: boolean;
  /** Where the window was last opened: at a row, or else at the end. Unset until the first page. */
  opening?: { serial: number; row?: string };
  /** Why the last request failed. */
  error?: unknown;
}

const isMissing = (error: unknown) => error instanceof HttpError && error.status === 404;

function without(events: Event[], others: Event[]): Event[] {
  const ids = new Set(others.map(({ id }) => id));
  return events.filter(({ id }) => !ids.has(id));
}

/** Must receive the channel's live events from before its first request. */
export class History {
  readonly store = createStore<HistoryState>(() => ({ rows: [], hasOlder: false, hasNewer: false }));
  /** Where the reader is, unless that is the end: the top row on screen, and the pixels of it above the edge. */
  place?: { row: string; offset: number };
  #page: Page = { entries: [], hasOlder: false, hasNewer: false };
  /** Live rows that are in no page. They follow the entries. */
  #live: Event[] = [];
  /** The user's accepted messages that have not been delivered yet. */
  #acknowledged: Event[] = [];
  /** Whether a page is due, even if no row on screen is unchecked. The list can be empty, for example. */
  #isStale = false;
  /** The IDs of the entries that no page has confirmed since invalidate was called. */
  #unchecked = new Set<string>();
  /** Whether live events were missed, so that the next one may not follow the last entry. */
  #hasGap = false;
  /** The request in flight, with the events received since it was sent. */
  #request?: { received: Event[]; isOutdated: boolean };
  #retry = async () => {};

  constructor(
    readonly scope: Scope,
    private readonly source: Source,
  ) {}

  get rows() {
    return this.store.getState().rows;
  }

  /** Moves the window to a row. It moves to the end if there is no such row. */
  async open(row?: string): Promise<void> {
    const serial = (this.store.getState().opening?.serial ?? 0) + 1;
    if (serial > 1 && this.rows.some(({ id }) => id === row)) {
      this.#request = undefined;
      return this.#publish({ opening: { serial, row }, error: undefined });
    }
    this.#retry = () => this.open(row);
    await this.#load(
      () => this.source.fetchPage({ around: row }),
      (page) => this.#replace(page, { serial, row }),
      row ? () => this.open() : undefined,
    );
  }

  /**
   * Like the first open, for a row that is not known yet. It loads the newest page meanwhile, which usually
   * includes the row. destination must not fail.
   */
  async openAhead(destination: Promise<string | undefined>): Promise<void> {
    let row: string | undefined;
    const fetch = async () => {
      const [newest] = await Promise.all([this.source.fetchPage({}), destination]);
      row = await destination;
      return !row || newest.entries.some(({ id }) => id === row)
        ? newest
        : this.source.fetchPage({ around: row });
    };
    this.#retry = () => this.openAhead(destination);
    await this.#load(
      fetch,
      (page) => this.#replace(page, { serial: 1, row }),
      () => this.open(),
    );
  }

  #replace(page: Page, opening: HistoryState["opening"]) {
    this.#page = page;
    this.#live = [];
    this.#isStale = false;
    return { opening };
  }

  /**
   * Like open, for a window that has followed the live events while it was off screen. It makes no
   * request if it has the destination.
   */
  async reopen(row?: string): Promise<void> {
    const { opening, hasNewer } = this.store.getState();
    if (opening) {
      const isHeld = row ? this.rows.some(({ id }) => id === row) : !hasNewer && !this.#hasGap;
      this.#request = undefined;
      this.#publish({
        opening: { serial: opening.serial + 1, row: isHeld ? row : undefined },
        error: undefined,
      });
      if (isHeld) return;
    }
    await this.open(row);
  }

  /** Makes check fetch the loaded rows again. They stay on screen meanwhile. */
  invalidate = () => {
    this.#markStale();
    this.#publish();
  };

  #markStale() {
    this.#isStale = true;
    this.#unchecked = new Set(this.#entries().map(({ id }) => id));
    if (this.#request) this.#request.isOutdated = true;
  }

  /** Records that live events were missed. The caller must invalidate the window once they flow again. */
  interrupt() {
    this.#hasGap = true;
    if (this.#request) this.#request.isOutdated = true;
  }

  /** Fetches the page with the rows on screen, if they have been invalidated. */
  async check(onScreen: string[]): Promise<void> {
    const { opening, error } = this.store.getState();
    if (!opening || error || this.#request) return;
    const entries = this.#entries();
    const due = entries.filter(({ id }) => this.#unchecked.has(id) && onScreen.includes(id));
    if (!this.#isStale && due.length === 0) return;
    const isNewest =
      !this.#page.hasNewer && !this.#hasGap && without(due, entries.slice(-pageSize)).length === 0;
    const middle = due[due.length >> 1] ?? entries[0];
    await this.#refresh(!middle || (this.#isStale && isNewest) ? [] : entries.slice(entries.indexOf(middle)));
  }

  /**
   * Fetches the page around the first anchor that still exists, or else the newest page. It skips ever more
   * anchors, because an erasure can remove hundreds in a row.
   */
  async #refresh(anchors: Event[], step = 1): Promise<void> {
    const [anchor] = anchors;
    const tryNext = () => {
      this.#drop(anchors.slice(0, 1));
      return this.#refresh(anchors.slice(step), 2 * step);
    };
    this.#retry = () => this.#refresh(anchors, step);
    await this.#load(
      () => this.source.fetchPage({ around: anchor?.id }),
      (page) => {
        this.#unchecked.delete(anchor?.id ?? "");
        this.#splice(page);
        return {};
      },
      anchor && tryNext,
    );
  }

  /** Replaces a page's part of the window. The entries on either side stay only if they join the page. */
  #splice(page: Page) {
    const held = this.#entries();
    const indexOf = (entry?: Event) => held.findIndex(({ id }) => id === entry?.id);
    const first = page.hasOlder ? indexOf(page.entries[0]) : -1;
    const last = page.hasNewer ? indexOf(page.entries.at(-1)) : -1;
    const older = first < 0 ? [] : without(held.slice(0, first), page.entries);
    const newer = last < 0 ? [] : without(held.slice(last + 1), [...older, ...page.entries]);
    // An unchanged row keeps its object, so that it is not drawn again.
    const reuse = (entry: Event) =>
      held.find(({ id, kind }) => id === entry.id && kind === entry.kind) ?? entry;
    const entries = [...older, ...page.entries.map(reuse), ...newer];
    this.source.onVanished?.(held.filter((entry) => !entries.includes(entry)));
    this.#live = this.#live.filter((entry) => newer.includes(entry));
    this.#page = {
      root: page.root && (this.#page.root ?? page.root),
      entries: without(entries, this.#live),
      hasOlder: older.length > 0 ? this.#page.hasOlder : page.hasOlder,
      hasNewer: newer.length > 0 && !this.#hasGap ? this.#page.hasNewer : page.hasNewer,
    };
    if (this.#page.hasNewer) this.#live = [];
    this.#isStale = false;
  }

  #drop(entries: Event[]) {
    this.#page = { ...this.#page, entries: without(this.#page.entries, entries) };
    this.#live = without(this.#live, entries);
    this.source.onVanished?.(entries);
  }

  loadOlder = () => this.#extend("before");

  loadNewer = () => this.#extend("after");

  /** Repeats the request that failed. */
  retry = () => this.#retry();

  async #extend(side: "before" | "after"): Promise<void> {
    if (this.#request || !(side === "before" ? this.#page.hasOlder : this.#page.hasNewer)) return;
    const anchor = this.#entries().at(side === "before" ? 0 : -1);
    if (!anchor) return this.open();
    const add = ({ entries, hasOlder, hasNewer }: Page) => {
      const held = this.#page.entries;
      this.#live = without(this.#live, entries);
      this.#page =
        side === "before"
          ? { ...this.#page, entries: [...without(entries, held), ...held], hasOlder }
          : { ...this.#page, entries: [...held, ...without(entries, held)], hasNewer };
      return {};
    };
    this.#retry = () => this.#extend(side);
    await this.#load(
      () => this.source.fetchPage({ [side]: anchor.id }),
      add,
      () => {
        this.#drop([anchor]);
        return this.#extend(side);
      },
    );
  }

  /** Fetches and applies a page, unless a later request supersedes it. */
  async #load(
    fetch: () => Promise<Page>,
    apply: (page: Page) => Partial<HistoryState>,
    onMissing?: () => Promise<void>,
  ) {
    const request = { received: [], isOutdated: false };
    this.#request = request;
    try {
      const page = await fetch();
      if (this.#request !== request) return;
      this.#request = undefined;
      const changes = apply(page);
      for (const { id } of page.entries) this.#unchecked.delete(id);
      if (!page.hasNewer && !request.isOutdated) this.#hasGap = false;
      for (const event of request.received) this.#apply(event);
      if (request.isOutdated) this.#markStale();
      this.#publish({ ...changes, error: undefined });
    } catch (error) {
      if (this.#request !== request) return;
      this.#request = undefined;
      if (isMissing(error) && onMissing) await onMissing();
      else this.#publish({ error });
    }
  }

  /** Applies a live event of the channel. */
  receive(event: Event) {
    if (isRowOf(event, this.scope) || deletedBy(event).length > 0) {
      this.#request?.received.push(event);
      this.#apply(event);
      this.#publish();
    }
    if (this.#needsPage(event)) this.source.schedule(this.invalidate);
  }

  /** Reports whether only the relay can tell what an event does to the rows. */
  #needsPage(event: Event): boolean {
    if (isRow(event) && knownRoot(event)) return false;
    // The unknown parent can be a reply in this thread. In that case, the event is not broadcast either.
    if (isRow(event)) return this.scope.thread ? !isRowOf(event, this.scope) : isRowOf(event, this.scope);
    const deleted = deletedBy(event);
    return this.rows.some((row) =>
      isPlaceholder(row)
        ? row.id === summarizedBy(event) && !this.source.hasReplies(row.id)
        : row.kind === Kind.MessageEdit && deleted.includes(tagValue(row, "e")),
    );
  }

  /** Shows the user's message at the end until its place is known. */
  acknowledge(event: Event) {
    if (!isRowOf(event, this.scope) || this.#page.hasNewer) return;
    this.#acknowledged = [...without(this.#acknowledged, [event]), event];
    this.#publish();
  }

  #apply(event: Event) {
    const same = ({ id }: Event) => id === event.id;
    if (!isRowOf(event, this.scope)) this.#remove(deletedBy(event));
    // The subscription was behind the page, so what it has delivered so far belongs before this row.
    else if (this.#page.entries.some(same)) this.#live = [];
    else if (!this.#page.hasNewer && !this.#hasGap && !this.#live.some(same)) this.#live.push(event);
  }

  #remove(ids: string[]) {
    const remove = (entry: Event) => {
      if (!ids.includes(entry.id) || isPlaceholder(entry)) return [entry];
      return !this.scope.thread && this.source.hasReplies(entry.id)
        ? [placeholder(entry.id, entry.created_at)]
        : [];
    };
    const { root, entries } = this.#page;
    this.#page = { ...this.#page, root: root && remove(root)[0], entries: entries.flatMap(remove) };
    this.#live = this.#live.flatMap(remove);
    this.#acknowledged = this.#acknowledged.flatMap(remove);
  }

  /**
   * Drops rows from the end that is farther from the given row, if the window is too large. A row that
   * is not an entry is a thread's first message, or else one of the user's that has not been delivered.
   */
  trim(keep: string) {
    const entries = this.#entries();
    if (entries.length <= maxRows || this.#request) return;
    const index = entries.findIndex(({ id }) => id === keep);
    const isNearStart = index < 0 ? keep === this.scope.thread : index < entries.length / 2;
    const count = Math.max(trimmedRows, Math.ceil(entries.length * 0.6));
    this.#page = isNearStart
      ? { ...this.#page, entries: entries.slice(0, count), hasNewer: true }
      : { ...this.#page, entries: entries.slice(-count), hasOlder: true };
    this.#live = [];
    this.#publish();
  }

  #entries = () => [...this.#page.entries, ...this.#live];

  #publish(changes: Partial<HistoryState> = {}) {
    const { root, hasOlder, hasNewer } = this.#page;
    const { thread } = this.scope;
    const rows = this.#entries().filter((entry) => isRow(entry) || isPlaceholder(entry));
    this.#acknowledged = hasNewer ? [] : without(this.#acknowledged, rows);
    rows.push(...this.#acknowledged);
    if (thread && !hasOlder) {
      const first = root ?? (rows[0] && placeholder(thread, rows[0].created_at));
      if (first) rows.unshift(first);
    }
    this.store.setState({ rows, hasOlder, hasNewer, ...changes });
  }
}
