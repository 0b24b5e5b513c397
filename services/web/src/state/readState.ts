// Unread counts: the relay's last answer, plus the messages that have arrived since. No timestamp is
// involved. See services/docs/reference/read-state.md.

import { createStore } from "zustand";
import { type Event, Kind, tagValue, tagValues } from "../relay/events";
import { isTransient } from "../relay/http";
import type { UnreadSummary as Answer, Mark } from "../relay/schema";
import { namesMyGroup } from "./groups";
import { threadRoot } from "./threads";
import {
  deletedBy,
  isEditFor,
  names,
  rowKinds,
  type Scope,
  scopeKey,
  scopeOf,
  summarizedBy,
} from "./timeline";

/** Unread messages are counted up to this number. */
export const maxUnread = 100;
/** The relay's limit on the marks or channels of one request. */
const maxBatch = 100;
/** More live messages than this are exchanged for a new answer. */
const maxArrivals = 1000;
const maxRemembered = 5000;

/** The unread messages of one scope. */
export interface Unread extends Scope {
  unread: number;
  mentions: number;
  /** The IDs of the first and last unread message, in arrival order. */
  first: string;
  last: string;
  /** The IDs of the latest unread mentions. */
  mentionIds: string[];
}

export type { Answer, Mark };

export interface Environment {
  me(): string;
  hasJoined(channel: string): boolean;
  /** Returns the counts of the channels, or of all channels. */
  fetch(channels?: string[]): Promise<Answer>;
  /** Returns the marks that undo those that moved a position. It may return none unless needsUndo is set. */
  save(marks: Mark[], needsUndo: boolean): Promise<Mark[]>;
  /** Waits between requests, given the number of consecutive failures and the last error. */
  pause(failures: number, error: unknown): Promise<void>;
  /** Waits before a request that all members of a channel send. "" is any channel. See spreadMs. */
  spread(channel: string, isCertain: boolean): Promise<void>;
}

export interface Arrival extends Scope {
  id: string;
  key: string;
  own: boolean;
  mention: boolean;
  counts: boolean;
}

const namesEveryone = (event: Event) =>
  tagValues(event, "mention").some((audience) => audience === "channel" || audience === "here");

function remember(set: Set<string>, value: string) {
  set.add(value);
  if (set.size > maxRemembered) set.delete(set.values().next().value as string);
}

function add(before: Unread | undefined, { channel, thread, id, mention }: Arrival): Unread {
  return {
    channel,
    thread,
    unread: Math.min((before?.unread ?? 0) + 1, maxUnread),
    mentions: Math.min((before?.mentions ?? 0) + Number(mention), maxUnread),
    first: before?.first ?? id,
    last: id,
    mentionIds: [...(before?.mentionIds ?? []), ...(mention ? [id] : [])].slice(-maxUnread),
  };
}

/** Puts the new scopes first, and leaves the others in order. */
function keepOrder(before: Map<string, Unread>, after: Map<string, Unread>): Map<string, Unread> {
  const places = new Map([...before.keys()].map((key, place) => [key, place]));
  const placeOf = (key: string) => places.get(key) ?? -1;
  return new Map([...after].sort(([a], [b]) => placeOf(a) - placeOf(b)));
}

/** One device's view of the user's read positions. It sends one request at a time. */
export class ReadState {
  /**
   * scopes has an entry, by scopeKey, for each scope with unread messages. threads has the roots of the
   * followed threads, most recently active first. failed is set if the last request for all counts has failed.
   */
  readonly store = createStore(() => ({
    loaded: false,
    failed: false,
    scopes: new Map<string, Unread>(),
    threads: [] as string[],
  }));
  #answered = new Map<string, Unread>();
  /** The live messages that the answers may not include, in arrival order. */
  #arrivals: Arrival[] = [];
  /** Messages that the answers account for, along with all earlier ones of their scope. */
  #covered = new Set<string>();
  /** The roots of the threads whose replies count, including those that have none yet. */
  #following = new Set<string>();
  /** The threads that have had a live reply since their last summary. */
  #replied = new Set<string>();
  /** The recent live events by ID: the messages that can be unread, and all others. */
  #liveMessages = new Set<string>();
  #liveOthers = new Set<string>();
  /** The recently deleted messages. An arrival stays in its place, because an answer can end with it. */
  #deleted = new Set<string>();
  /** The keys of the recounts that wait for spread. */
  #delayed = new Set<string>();
  /** The channels in which a followed thread may have lost its replies without an event. */
  #doubtful = new Set<string>();
  /** Unsaved marks. The first #sending of them are in flight. */
  #marks: Mark[] = [];
  #sending = 0;
  /** The unsaved marks whose outcome the user waits for. */
  #awaited = new Map<Mark, { resolve(undo?: Mark): void; reject(error: unknown): void }>();
  #stale: Set<string> | "all" = new Set();
  #running = false;
  #isFetching = false;

  constructor(private readonly environment: Environment) {}

  /** Applies a live event. It returns the arrival if the event is a new unread message. */
  receive(event: Event): Arrival | undefined {
    const scope = scopeOf(event);
    for (const id of deletedBy(event)) this.#receiveDeletion(scope.channel, id);
    if (summarizedBy(event)) this.#receiveSummary(scope.channel, summarizedBy(event));
    if (event.kind === Kind.HistoryChanged) this.#receiveChange(scope.channel, event);
    const edited = isEditFor(event, this.environment.me());
    const canBeUnread = edited || rowKinds.includes(event.kind);
    remember(canBeUnread ? this.#liveMessages : this.#liveOthers, event.id);
    if (!canBeUnread || this.#arrivals.some(({ id }) => id === event.id)) return;
    remember(this.#replied, threadRoot(event) ?? "");
    const wrote = event.pubkey === this.environment.me();
    const own =
      wrote ||
      (Boolean(tagValue(event, "apiary:notice")) && tagValue(event, "pusher") === this.environment.me());
    const joined = this.environment.hasJoined(scope.channel);
    const named = names(event, this.environment.me()) || namesMyGroup(event);
    const mention = named || (joined && !scope.thread && namesEveryone(event));
    if ((wrote || named) && !edited) remember(this.#following, threadRoot(event) ?? event.id);
    // In a thread, an approval request counts only for those who can decide it.
    const isCard = event.kind === Kind.ApprovalRequested;
    const followed = scope.thread ? named || (!isCard && this.#following.has(scope.thread)) : named || joined;
    const arrival = { ...scope, id: event.id, key: scopeKey(scope), own, mention, counts: !own && followed };
    this.#arrivals.push(arrival);
    this.#dropCovered();
    if (this.#arrivals.length > maxArrivals) this.refresh();
    this.#publish();
    return arrival.counts ? arrival : undefined;
  }

  /** A summary that no reply explains follows a deletion, or a reply that was taken for another thread's. */
  #receiveSummary(channel: string, root: string) {
    if (this.#replied.delete(root)) return;
    const last = this.#arrivals.findLast((arrival) => arrival.channel === channel);
    if (this.follows(root) || (last?.thread && last.counts)) void this.#recount(channel, true);
  }

  /** Applies the notice of a change without an event. Only a restore can raise a count. */
  #receiveChange(channel: string, notice: Event) {
    this.#doubtful.add(channel);
    const added = tagValues(notice, "cause").includes("added");
    const mayCount = [...this.store.getState().scopes.values()].some((scope) => scope.channel === channel);
    // A sweep of old messages repeats its notice, and rarely changes a count.
    const isCertain = tagValues(notice, "cause").some((cause) => cause !== "removed");
    if (added || mayCount || this.#running) void this.#recount(channel, isCertain);
  }

  /** Reloads the channels whose followed threads may have changed. Only the inbox shows those. */
  confirmThreads = () => {
    if (this.#doubtful.size > 0) this.refresh([...this.#doubtful]);
    this.#doubtful.clear();
  };

  follows = (root: string) => this.#following.has(root);

  #applyFollow({ thread, follow }: Mark) {
    if (thread && follow) remember(this.#following, thread);
    if (thread && follow === false) this.#following.delete(thread);
  }

  /** Applies the deletion of an event. Without a channel, it could have been in any. */
  #receiveDeletion(channel: string, id: string) {
    if (this.#liveOthers.has(id)) return; // a reaction, for example
    remember(this.#deleted, id);
    for (const [key, scope] of this.#answered) {
      if (![scope.first, scope.last, ...scope.mentionIds].includes(id)) continue;
      if (scope.unread === 1) this.#answered.delete(key);
      else void this.#recount(scope.channel, true);
    }
    this.#publish();
    // The event can be among the other unread messages, or be the reason why they count.
    const mayCount = [...this.store.getState().scopes.values()].some(
      (scope) => !channel || scope.channel === channel,
    );
    if (mayCount || this.#running) void this.#recount(channel, false);
  }

  /** Reloads the counts after an event that all members of a channel have received. */
  async #recount(channel: string, isCertain: boolean) {
    const key = `${isCertain} ${channel}`;
    if (this.#delayed.has(key)) return;
    this.#delayed.add(key);
    await this.environment.spread(channel, isCertain);
    this.#delayed.delete(key);
    this.refresh(channel ? [channel] : undefined);
  }

  /** Applies the marks that another device has saved. */
  receiveMarks(marks: Mark[]) {
    // A response that is on its way can be older than the marks.
    if (this.#isFetching) this.refresh(marks.map(({ channel }) => channel));
    this.#settle(marks);
    this.#publish();
  }

  /**
   * Like mark, for marks that the user has asked for. They get one attempt, so that the user learns of a
   * failure. It returns the marks that undo those that moved a position.
   */
  async commit(marks: Mark[]): Promise<Mark[]> {
    const outcomes = marks.map(
      (mark) =>
        new Promise<Mark | undefined>((resolve, reject) => this.#awaited.set(mark, { resolve, reject })),
    );
    this.mark(...marks);
    return (await Promise.all(outcomes)).filter((undo) => undo !== undefined);
  }

  /** Saves marks. The counts of a partly read scope change only when the relay has answered. */
  mark(...marks: Mark[]) {
    for (const mark of marks) this.#enqueue(mark);
    this.#publish();
    void this.#run();
  }

  #enqueue(mark: Mark) {
    const previous = this.#marks.findLastIndex((other) => scopeKey(other) === scopeKey(mark));
    const onlyReads = (other?: Mark) =>
      other && !this.#awaited.has(other) && !other.unread && other.follow === undefined;
    const replaceable = previous >= this.#sending && onlyReads(mark) && onlyReads(this.#marks[previous]);
    this.#applyFollow(mark);
    if (replaceable) this.#marks[previous] = mark;
    else this.#marks.push(mark);
  }

  /** Reloads the counts of the channels, or of all channels. */
  refresh(channels?: string[]) {
    const stale = this.#stale !== "all" && channels && new Set([...this.#stale, ...channels]);
    this.#stale = stale && stale.size <= maxBatch ? stale : "all";
    void this.#run();
  }

  async #run() {
    if (this.#running) return;
    this.#running = true;
    let failures = 0;
    let lastError: unknown;
    const isStale = () => this.#stale === "all" || this.#stale.size > 0;
    while (this.#marks.length > 0 || isStale()) {
      try {
        if (this.#marks.length > 0) await this.#save();
        if (isStale()) await this.#fetch();
        failures = 0;
      } catch (error) {
        failures++;
        lastError = error;
      }
      this.#publish();
      await this.environment.pause(failures, lastError);
    }
    this.#running = false;
  }

  async #save() {
    const keys = this.#marks.slice(0, maxBatch).map(scopeKey);
    const repeated = keys.findIndex((key, i) => keys.indexOf(key) < i); // a request has one mark per scope
    const marks = this.#marks.slice(0, repeated < 0 ? maxBatch : repeated);
    this.#sending = marks.length;
    try {
      const needsUndo = marks.some((mark) => this.#awaited.has(mark));
      const undos = await this.environment.save(marks, needsUndo);
      const previous = new Map(undos.map((undo) => [scopeKey(undo), undo]));
      this.#marks.splice(0, marks.length);
      this.#settle(marks);
      for (const mark of marks) this.#awaited.get(mark)?.resolve(previous.get(scopeKey(mark)));
    } catch (error) {
      if (!isTransient(error)) this.#marks.splice(0, marks.length);
      this.#failAwaited(error);
      throw error;
    } finally {
      this.#sending = 0;
      for (const mark of marks) this.#awaited.delete(mark);
    }
  }

  /** Gives up the marks that the user waits for, including those of a later request. */
  #failAwaited(error: unknown) {
    this.#marks = this.#marks.filter((mark) => !this.#awaited.has(mark));
    for (const [mark, { reject }] of [...this.#awaited].reverse()) {
      if (mark.follow !== undefined) this.#applyFollow({ ...mark, follow: !mark.follow });
      if (isTransient(error)) this.refresh([mark.channel]); // only the response may have been lost
      reject(error);
    }
    this.#awaited.clear();
  }

  /** Applies saved marks. Each needs a new answer, unless it covers all of the last one. */
  #settle(marks: Mark[]) {
    const unknown: string[] = [];
    for (const mark of marks) {
      if (this.#coversAnswer(mark)) this.#answered.delete(scopeKey(mark));
      else unknown.push(mark.channel);
      this.#saved(mark);
    }
    this.#dropCovered();
    if (unknown.length > 0) this.refresh(unknown);
  }

  #coversAnswer(mark: Mark): boolean {
    const { message = "", unread, follow } = mark;
    if (unread || follow !== undefined || this.#deleted.has(message)) return false;
    const last = this.#answered.get(scopeKey(mark))?.last;
    // Once the subscription has delivered the answer's last message, the remaining arrivals follow it.
    const followsAnswer = !last || this.#liveMessages.has(last);
    return last === message || (followsAnswer && this.#arrivals.some(({ id }) => id === message));
  }

  async #fetch() {
    const channels = this.#stale === "all" ? undefined : [...this.#stale];
    const earlier = new Set(this.#arrivals);
    this.#stale = new Set();
    this.#isFetching = true;
    try {
      this.#accept(await this.environment.fetch(channels), earlier, channels);
      if (!channels) this.store.setState({ failed: false });
    } catch (error) {
      if (!channels) this.store.setState({ failed: true });
      if (isTransient(error)) this.refresh(channels);
      throw error;
    } finally {
      this.#isFetching = false;
      this.store.setState({ loaded: true }); // channels must open even without counts
    }
  }

  /** Replaces the counts of the channels. earlier has the arrivals from before the request. */
  #accept(answer: Answer, earlier: Set<Arrival>, channels?: string[]) {
    const replaced = ({ channel }: Scope) => channels?.includes(channel) ?? true;
    this.#answered = new Map([...this.#answered].filter(([, scope]) => !replaced(scope)));
    for (const { first_unread, last_unread, mention_ids, ...counts } of [
      ...answer.channels,
      ...answer.threads,
    ]) {
      const unread = { ...counts, first: first_unread, last: last_unread, mentionIds: mention_ids };
      this.#answered.set(scopeKey(counts), unread);
      this.#cover(counts, last_unread);
    }
    this.#arrivals = this.#arrivals.filter((arrival) => !earlier.has(arrival) || !replaced(arrival));
    this.#acceptThreads(answer, !channels);
    this.#dropCovered();
    this.#publish();
  }

  #acceptThreads({ following, unanswered }: Answer, complete: boolean) {
    const others = this.store.getState().threads.filter((root) => !following.includes(root));
    if (complete) for (const root of others) this.#following.delete(root);
    for (const root of [...following, ...unanswered].filter((root) => !this.follows(root))) {
      remember(this.#following, root);
      for (const arrival of this.#arrivals) arrival.counts ||= arrival.thread === root && !arrival.own;
    }
    for (const mark of this.#marks) this.#applyFollow(mark); // the answer does not have them yet
    const answered = others.filter((root) => !unanswered.includes(root));
    this.store.setState({ threads: [...following, ...answered].filter(this.follows) });
  }

  #saved(mark: Mark) {
    this.#cover(mark, mark.message);
    this.#applyFollow(mark);
  }

  #cover(scope: Scope, id?: string) {
    if (id) remember(this.#covered, scopeKey(scope) + id);
  }

  /** An answer can be ahead of the subscription, which then delivers messages that are counted or read. */
  #dropCovered() {
    const lastCovered = new Map<string, number>();
    for (const [i, { key, id }] of this.#arrivals.entries())
      if (this.#covered.has(key + id)) lastCovered.set(key, i);
    this.#arrivals = this.#arrivals.filter(({ key }, i) => i > (lastCovered.get(key) ?? -1));
  }

  #publish() {
    const scopes = new Map(this.#answered);
    const pending = new Map(
      this.#marks.map((mark) => [scopeKey(mark), mark.unread ? undefined : mark.message]),
    );
    for (const [key, { last }] of this.#answered) if (pending.get(key) === last) scopes.delete(key);
    for (const arrival of this.#arrivals) {
      if (pending.get(arrival.key) === arrival.id) scopes.delete(arrival.key);
      else if (arrival.counts && !this.#deleted.has(arrival.id))
        scopes.set(arrival.key, add(scopes.get(arrival.key), arrival));
    }
    this.store.setState({ scopes: keepOrder(this.store.getState().scopes, scopes) });
  }
}
