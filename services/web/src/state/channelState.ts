// The channels that the user has joined, and any others that a screen has asked for. The cost of a
// reload therefore does not depend on the size of the community.
//
// Responses can overtake each other and the live events. Each request and each live event therefore takes
// a serial number, and a response cannot undo what a higher number has established.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { t } from "../i18n";
import { batch, chunks } from "../relay/batch";
import type { Subscription } from "../relay/connection";
import { type Event, Kind, tagsNamed, tagValue, tagValues } from "../relay/events";
import { type PacedQueue, paced } from "../relay/pace";
import { keepTrying, retry } from "../relay/retry";
import type { ChannelPage, ChannelStatus, Channel as ListedChannel } from "../relay/schema";
import type { Clock } from "../relay/timers";

/** The relay accepts 128 channels in a subscription that also asks for stored events. */
const maxChannelsPerRequest = 100;
/** The relay's limit on results per filter. */
const maxResults = 1000;
/** The relay's limit on channels per page. */
export const maxPageSize = 500;
/** The number of stored notices that start compares with its list. */
export const maxNotices = 50;

const stateKinds = [Kind.ChannelMetadata, Kind.ChannelPins];

/** What only the relay's directory tells about a channel. */
export interface Membership {
  /** The user's own role. It is undefined unless they have joined. */
  role?: string;
  /** The user has an owner's powers, because no owner has access. */
  standsIn?: boolean;
  memberCount: number;
  /** Whether a guest of the community can read the channel. */
  hasGuests?: boolean;
  /** Another person has opened this conversation, and it has no messages. */
  unstarted?: boolean;
}

export interface Channel extends Membership {
  id: string;
  name: string;
  /** The topic, or else the description. */
  topic: string;
  about: string;
  type: "open" | "private" | "direct";
  /** The t tag: stream, forum, workflow or dm. */
  layout: string;
  archived: boolean;
  /** Joining needs an invitation. */
  closed: boolean;
  /** Only members can post. */
  restricted: boolean;
  /** Those who join only read and react. */
  announcement?: boolean;
  joined: boolean;
  /** When the settings last changed, in Unix seconds. */
  updatedAt: number;
  /** The other users in a direct conversation. */
  peers: string[];
  /** The e and a tags of the pinned events, in display order. */
  pins: string[][];
}

interface Store {
  /** null marks a channel that is missing or hidden. */
  byId: ReadonlyMap<string, Channel | null>;
  /** Sorted by name. It is undefined until the first load has finished. */
  joined?: Channel[];
  error?: unknown;
}

export interface Environment {
  clock: Clock;
  me(): string;
  /** Reads a page of the relay's directory. */
  list(query: { id?: string[]; joined?: boolean; limit?: number; cursor?: string }): Promise<ChannelPage>;
  query(...filters: Filter[]): Promise<Event[]>;
  subscribe(subscription: Subscription): unknown;
}

type ListedStatus = ChannelStatus & Pick<ListedChannel, "id" | "unstarted">;

const idOf = (event: Event) => tagValue(event, "d");

/** The idle time, in seconds, that marks a private channel as the backing channel of a huddle. */
export const backingChannelTtl = "3600";

const backsHuddle = (event: Event) =>
  tagValue(event, "ttl") === backingChannelTtl && tagsNamed(event, "private").length > 0;

function parseChannel(event: Event, membership: Membership, me: string, pins?: Event): Channel {
  const { role, standsIn, memberCount, hasGuests, unstarted } = membership;
  const id = idOf(event);
  const has = (name: string) => tagsNamed(event, name).length > 0;
  const visibility = has("private") ? "private" : "open";
  return {
    id,
    // A conversation is named after its peers, so this name appears only if it has none.
    name: tagValue(event, "name") || (has("p") ? t("Only you") : id),
    topic: tagValue(event, "topic") || tagValue(event, "about"),
    about: tagValue(event, "about"),
    type: has("p") ? "direct" : visibility,
    layout: tagValue(event, "t"),
    archived: has("archived"),
    closed: has("closed"),
    restricted: has("restricted"),
    announcement: tagValue(event, "join_role") === "guest",
    joined: Boolean(role),
    role,
    standsIn,
    memberCount,
    hasGuests,
    unstarted,
    updatedAt: event.created_at,
    peers: tagValues(event, "p").filter((pubkey) => pubkey !== me),
    pins: pins?.tags.filter(([name]) => name === "e" || name === "a") ?? [],
  };
}

/** Leaves out system channels, which a link can open, but which hold programs' data and are not chats. */
const listChats = (byId: Store["byId"]) =>
  [...byId.values()].filter((channel): channel is Channel => channel !== null && channel.layout !== "system");

function listJoined(byId: Store["byId"]): Channel[] {
  return listChats(byId)
    .filter(({ joined }) => joined)
    .sort((a, b) => a.name.localeCompare(b.name) || a.id.localeCompare(b.id));
}

/** Adds the loaded channels to listed ones. They are more current, and include conversations. */
export function withLoaded(listed: Channel[], byId: Store["byId"]): Channel[] {
  return [...listed.filter(({ id }) => !byId.get(id)), ...listChats(byId)];
}

/** One tab's view of the channels. A channel appears once both its metadata and its membership are known. */
export class ChannelState {
  readonly store = create<Store>(() => ({ byId: new Map() }));
  #metadata = new Map<string, Event>();
  #pinLists = new Map<string, Event>();
  /** The serial number that last established whether a channel is visible. */
  #checked = new Map<string, number>();
  #memberships = new Map<string, Membership & { serial: number }>();
  /** The channels that have a subscription. Each promise resolves when the stored events are applied. */
  #followed = new Map<string, Promise<void>>();
  /** The channels in which a message has arrived, which a response may not know yet. */
  #started = new Set<string>();
  #lastSerial = 0;
  /** The list that preload has requested. It resolves to undefined if the request fails. */
  #preloaded?: Promise<string[] | undefined>;

  #notices: PacedQueue<string>;

  /** Loads a channel if necessary. Calls in quick succession share their requests. */
  readonly want: (id: string) => void;

  constructor(private readonly environment: Environment) {
    const load = (wanted: string[]) => {
      const ids = [...new Set(wanted)];
      void this.follow(ids);
      this.#keepTrying(() => this.loadMemberships(ids.filter((id) => !this.#memberships.has(id))));
    };
    this.want = batch(load, 0, environment.clock);
    this.#notices = paced((ids) => this.#loadNoticed(ids), 0, environment.clock);
  }

  membershipIn = (id: string): Membership | undefined => this.#memberships.get(id);

  /** Returns the function that applies the membership in a page that is about to be requested. */
  expectMembership = (id: string) => {
    const serial = ++this.#lastSerial;
    return (status: ChannelStatus) => this.#applyMemberships(serial, [{ ...status, id }], []);
  };

  adjustMemberCount = (id: string, change: number) => {
    const membership = this.#memberships.get(id);
    if (membership) membership.memberCount += change;
    this.#publish([id]);
  };

  /** Records that a message has arrived in a channel. */
  noteMessage = (id: string) => {
    if (this.#started.has(id)) return;
    this.#started.add(id);
    if (this.#memberships.get(id)?.unstarted) this.#publish([id]);
  };

  /** Loads the user's role in channels, and their member counts. */
  loadMemberships = async (ids: string[]) => {
    for (const id of chunks(ids, maxChannelsPerRequest)) {
      const serial = ++this.#lastSerial;
      this.#applyMemberships(serial, (await this.environment.list({ id })).channels, id);
    }
  };

  /** Requests the user's channels for start, without waiting for the subscription to their notices. */
  preload() {
    this.#preloaded = this.#loadJoined().catch(() => undefined);
  }

  /**
   * Loads the user's channels, once the subscription to their notices is live. stored has the notices since
   * before preload, up to maxNotices. They reveal whether its list has missed a change.
   */
  start(stored: Event[]) {
    const isCurrent = (ids: string[]) =>
      stored.length < maxNotices &&
      stored.every((notice) => ids.includes(tagValue(notice, "h")) === (notice.kind === Kind.MemberAdded));
    this.#keepTrying(async () => {
      const preloaded = await this.#preloaded;
      this.#preloaded = undefined;
      try {
        await this.follow(preloaded && isCurrent(preloaded) ? preloaded : await this.#loadJoined());
        this.#markLoaded();
      } catch (error) {
        this.store.setState({ error });
        throw error;
      }
    });
  }

  /** Applies a live notice that the user was added to a channel or removed from it. */
  receiveNotice(notice: Event) {
    this.#notices.add(tagValue(notice, "h"));
  }

  #loadNoticed(ids: string[]) {
    const followed = ids.filter((id) => this.#followed.has(id));
    const others = ids.filter((id) => !this.#followed.has(id));
    return Promise.all([this.#reload(followed), this.follow(others), this.loadMemberships(ids)]);
  }

  /** Reloads all known channels. It also works without the socket. Failures go to the store. */
  refresh = async () => {
    try {
      const ids = await this.#loadJoined();
      await this.#reload([...new Set([...ids, ...this.#metadata.keys()])]);
      void this.follow(ids);
      this.#markLoaded();
    } catch (error) {
      this.store.setState({ error });
    }
  };

  /** Reloads a channel that the user has changed. */
  async refreshChannel(id: string) {
    await Promise.all([this.#reload([id]), this.loadMemberships([id])]);
    if (this.#metadata.has(id)) void this.follow([id]);
  }

  /** Loads the metadata of channels, and keeps it up to date. */
  async follow(ids: string[]) {
    const fresh = [...new Set(ids)].filter((id) => !this.#followed.has(id));
    for (const group of chunks(fresh, maxChannelsPerRequest)) {
      const loaded = this.#followGroup(group);
      for (const id of group) this.#followed.set(id, loaded);
    }
    await Promise.all(ids.map((id) => this.#followed.get(id)));
  }

  #keepTrying = (attempt: () => Promise<unknown>) => keepTrying(attempt, this.environment.clock);

  #followGroup(ids: string[]): Promise<void> {
    return new Promise((resolve) => {
      let stored: Event[] | undefined = [];
      let serial = ++this.#lastSerial;
      this.environment.subscribe({
        filters: [
          // This filter makes a loss of access close the subscription. With pins, it would match thread summaries.
          { kinds: [Kind.ChannelMetadata], "#h": ids, limit: 0 },
          { kinds: stateKinds, "#d": ids, limit: maxResults },
        ],
        onEvent: (event) => {
          if (stored) stored.push(event);
          else this.#apply(++this.#lastSerial, [event]);
        },
        onGap: () => {
          stored = [];
          serial = ++this.#lastSerial;
        },
        onStart: () => {
          this.#apply(serial, stored ?? [], ids);
          stored = undefined;
          resolve();
        },
        // Losing one channel closes the subscription for all of them.
        onRevoked: async () => {
          await retry(() => this.#reload(ids), this.environment.clock).catch(console.warn);
          for (const id of ids) this.#followed.delete(id);
          const remaining = ids.filter((id) => this.#metadata.has(id));
          const refusedAgain = stored && remaining.length === ids.length;
          if (!refusedAgain) void this.follow(remaining);
          resolve();
        },
      });
    });
  }

  /** Loads the memberships in all of the user's channels, and returns their IDs. */
  async #loadJoined(): Promise<string[]> {
    const serial = ++this.#lastSerial;
    const listed: ListedChannel[] = [];
    let cursor: string | undefined;
    do {
      const page = await this.environment.list({ joined: true, limit: maxPageSize, cursor });
      listed.push(...page.channels);
      cursor = page.next;
    } while (cursor);
    this.#applyMemberships(serial, listed, [...this.#memberships.keys()]);
    return listed.map(({ id }) => id);
  }

  async #reload(ids: string[]) {
    if (ids.length === 0) return;
    const serial = ++this.#lastSerial;
    const filters = stateKinds.map((kind) => ({ kinds: [kind], "#d": ids, limit: maxResults }));
    this.#apply(serial, await this.environment.query(...filters), ids);
  }

  /** Applies state events. The channels in asked are gone, unless events describe them. */
  #apply(serial: number, events: Event[], asked: string[] = []) {
    const isOutdated = (id: string) => serial < (this.#checked.get(id) ?? 0);
    const described = new Set(events.filter(({ kind }) => kind === Kind.ChannelMetadata).map(idOf));
    for (const id of [...asked, ...described].filter((id) => !isOutdated(id))) {
      this.#checked.set(id, serial);
      if (described.has(id)) continue;
      this.#metadata.delete(id);
      this.#pinLists.delete(id);
    }
    for (const event of events) {
      const id = idOf(event);
      if (isOutdated(id) && !this.#metadata.has(id)) continue;
      const latest = event.kind === Kind.ChannelMetadata ? this.#metadata : this.#pinLists;
      const known = latest.get(id)?.created_at ?? -1;
      if (event.created_at > known || (event.created_at === known && !isOutdated(id))) latest.set(id, event);
    }
    this.#publish([...asked, ...events.map(idOf)]);
  }

  /** Applies listed channels. The user is in none of the others among asked. */
  #applyMemberships(serial: number, listed: ListedStatus[], asked: string[]) {
    const byId = new Map(listed.map((channel) => [channel.id, channel]));
    const ids = [...byId.keys(), ...asked];
    for (const id of ids) {
      const known = this.#memberships.get(id);
      if (serial <= (known?.serial ?? 0)) continue;
      const {
        role,
        stands_in,
        has_guests,
        unstarted,
        member_count = known?.memberCount ?? 0,
      } = byId.get(id) ?? {};
      this.#memberships.set(id, {
        role,
        standsIn: stands_in,
        memberCount: member_count,
        hasGuests: has_guests,
        unstarted,
        serial,
      });
    }
    this.#publish(ids);
  }

  #publish(ids: string[]) {
    const state = this.store.getState();
    const byId = new Map(state.byId);
    for (const id of new Set(ids)) {
      const channel = this.#describe(id);
      if (channel === undefined) byId.delete(id);
      else if (JSON.stringify(channel) !== JSON.stringify(byId.get(id))) byId.set(id, channel);
    }
    this.store.setState({ byId, joined: state.joined && listJoined(byId) });
  }

  /** Returns null for a channel that is missing or hidden, and undefined while that is not known. */
  #describe(id: string): Channel | null | undefined {
    const event = this.#metadata.get(id);
    const membership = this.#memberships.get(id);
    if (!event) return this.#checked.has(id) ? null : undefined;
    if (!membership) return undefined;
    if (backsHuddle(event)) return null;
    const current = this.#started.has(id) ? { ...membership, unstarted: undefined } : membership;
    return parseChannel(event, current, this.environment.me(), this.#pinLists.get(id));
  }

  #markLoaded() {
    this.store.setState(({ byId }) => ({ joined: listJoined(byId), error: undefined }));
  }
}
