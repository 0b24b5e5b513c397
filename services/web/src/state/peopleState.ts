// The profiles, names and roles of the people on screen.
//
// Responses can overtake each other and the live events. Each request and each live event therefore takes
// a serial number, and a response cannot undo what a higher number has established.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { batch, chunks } from "../relay/batch";
import { type Event, isHex32, Kind, parseObject, tagValue } from "../relay/events";
import { keepTrying, retry, sleep } from "../relay/retry";
import type { Name, User } from "../relay/schema";
import type { Clock } from "../relay/timers";
import { qualifiedName } from "./namesakes";
import { type RetiredKeys, succession, withRetired } from "./retired";
import type { SavedProfile } from "./savedProfiles";

/** Keeps the results of one lookup within the relay's limit. */
export const maxLookupKeys = 500;
/** How long lookups and updates wait for others to share their request or rendering. */
const batchDelayMs = 30;
/** How long a list waits for its profiles. */
const profileTimeoutMs = 3000;

export interface Profile {
  pubkey: string;
  /** The name to show. A borrowed one ends with part of the key. */
  name: string;
  /** The relay's decision on the name and the standing, once it is known. */
  shown?: Name;
  about?: string;
  /** The blob name of the picture's thumbnail. Pictures on other servers are never loaded. */
  picture?: string;
  /** The time zone that the user shares. It is their own text, and may name no zone. */
  timeZone?: string;
  /** Whether the profile says that it is automated (NIP-24). */
  bot?: boolean;
  event?: Event;
}

export interface People {
  /** Whether the user's own role has arrived. */
  loaded: boolean;
  relayKey: string;
  profiles: Record<string, Profile>;
  /** The names and pictures from the last visit, of the people whom the relay has not described yet. */
  saved: Record<string, SavedProfile | undefined>;
  /** The community roles that lists and changes have revealed, by public key. */
  roles: Record<string, string | undefined>;
  retired: RetiredKeys;
}

export interface Environment {
  clock: Clock;
  me(): string;
  /** Returns the stored events that match filters. */
  query(...filters: Filter[]): Promise<Event[]>;
  /** Returns a filter for further events about users, which onLookedUp receives. */
  extraFilter(pubkeys: string[]): Filter;
  /** Asks the relay what to call users. It omits those with neither a name nor a standing. */
  fetchNames(pubkeys: string[]): Promise<Name[]>;
  onLookedUp(pubkeys: string[], events: Event[]): void;
}

const unnamed = (key: string) => (key ? `Unnamed ${key.slice(0, 4)}` : "Unknown");

function parseProfile(event: Event): Profile {
  const fields = parseObject(event.content);
  const text = (name: string) => (typeof fields[name] === "string" ? fields[name].trim() : "");
  const hash = text("picture").match(/[0-9a-f]{64}/)?.[0];
  return {
    pubkey: event.pubkey,
    name: (text("display_name") || text("name") || unnamed(event.pubkey)).slice(0, 80),
    about: text("about").slice(0, 4000),
    timeZone: text("timezone").slice(0, 64),
    bot: fields.bot === true,
    picture: hash && `${hash}.thumb.jpg`,
    event,
  };
}

/** Replaces the name in a profile with the one that the relay has decided on. */
function withName(profile: Profile, shown?: Name): Profile {
  if (!shown) return profile;
  return { ...profile, shown, name: shown.borrowed ? qualifiedName(shown) : shown.name || profile.name };
}

const changesRole = ({ kind }: Event) => kind === Kind.RelayMemberAdded || kind === Kind.RelayMemberRemoved;

/** Records a serial number for a key, and reports whether it is the highest so far. */
function advance(serials: Map<string, number>, key: string, serial: number): boolean {
  if (serial < (serials.get(key) ?? 0)) return false;
  serials.set(key, serial);
  return true;
}

/** One tab's view of the people. */
export class PeopleState {
  readonly store = create<People>(() => ({
    loaded: false,
    relayKey: "",
    profiles: {},
    saved: {},
    roles: {},
    retired: {},
  }));
  /** Placeholders are cached, because selectors compare profiles by identity. */
  #placeholders = new Map<string, Profile>();
  #requested = new Set<string>();
  /** The keys of the next lookup. */
  #queued = new Set<string>();
  /** Keys that join the next lookup, but do not start one. */
  #postponed: string[] = [];
  #lookups: Promise<unknown> = Promise.resolve();
  #nameSerials = new Map<string, number>();
  #roleSerials = new Map<string, number>();
  #lastSerial = 0;
  #flushSoon: () => void;

  /** Applies a live event. Events in quick succession share an update. */
  readonly receiveLive: (event: Event) => void;

  constructor(private readonly environment: Environment) {
    this.#flushSoon = batch(() => this.#flush(), batchDelayMs, environment.clock);
    this.receiveLive = batch((events) => this.#applyLive(events), batchDelayMs, environment.clock);
  }

  /** The user's own profile must come from a subscription. Its name is confirmed with the first lookup. */
  start(relayKey: string, saved: People["saved"]) {
    this.store.setState({ relayKey, saved });
    this.#requested.add(this.environment.me());
    this.#postponed.push(this.environment.me());
  }

  /** Returns the profile that a key itself has given, or a placeholder. */
  ownProfileIn({ profiles, saved, relayKey }: People, pubkey: string): Profile {
    const key = isHex32(pubkey) ? pubkey : "";
    if (profiles[key]) return profiles[key];
    const name = key === relayKey ? "Apiary" : (saved[key]?.name ?? unnamed(key));
    if (this.#placeholders.get(key)?.name !== name)
      this.#placeholders.set(key, { pubkey: key, name, picture: saved[key]?.picture });
    return this.#placeholders.get(key) as Profile;
  }

  /** Like ownProfileIn, but for a replaced key it returns the profile of the latest key that has one. */
  profileIn(people: People, pubkey: string): Profile {
    const keys = isHex32(pubkey) ? succession(people.retired, pubkey) : [];
    return this.ownProfileIn(people, keys.findLast((key) => people.profiles[key]) ?? keys.at(-1) ?? "");
  }

  isRequested = (pubkey: string) => this.#requested.has(pubkey);

  /** Reports whether the relay has said what to call a user. Until then, the name may be a placeholder. */
  isNamed = (pubkey: string) => this.#nameSerials.has(pubkey);

  /** Loads a user's profile once. Calls in quick succession share a request. */
  lookUp = (pubkey: string) => {
    if (this.#requested.has(pubkey) || !isHex32(pubkey) || pubkey === this.store.getState().relayKey) return;
    this.#requested.add(pubkey);
    this.#queued.add(pubkey);
    this.#flushSoon();
  };

  /** Repeats the lookup of a user, if there has been one. */
  lookUpAgain = (pubkey: string) => {
    if (this.#requested.delete(pubkey)) this.lookUp(pubkey);
  };

  /** Loads the profiles of a page of people. The names in the page lack the marks of borrowed names. */
  loadProfiles = async (users: User[]) => {
    for (const { pubkey } of users) this.lookUp(pubkey);
    this.#flush();
    await Promise.race([this.#lookups, sleep(profileTimeoutMs, this.environment.clock)]);
  };

  /** Resolves when isNamed holds for all keys, and fails if the relay does not answer. */
  confirmNames = (pubkeys: string[]) => this.reloadNames(pubkeys.filter((pubkey) => !this.isNamed(pubkey)));

  /** Asks for names and standings again, and fails if the relay does not answer. */
  reloadNames = async (pubkeys: string[]) => {
    for (const keys of chunks(pubkeys, maxLookupKeys)) {
      const serial = ++this.#lastSerial;
      this.#receiveNames(serial, keys, await this.environment.fetchNames(keys));
    }
  };

  /** Calls load, and records the roles of the users in its page. The keys in asked otherwise have no role. */
  async loadRoles<T extends { users: User[] }>(load: () => Promise<T>, asked: string[] = []): Promise<T> {
    const serial = ++this.#lastSerial;
    const page = await load();
    const roles = { ...this.store.getState().roles };
    for (const { pubkey, role } of [...asked.map((pubkey): User => ({ pubkey })), ...page.users])
      if (advance(this.#roleSerials, pubkey, serial)) roles[pubkey] = role;
    this.store.setState({ roles });
    return page;
  }

  /** Loads everybody again, after live events were missed. */
  reload() {
    const me = this.environment.me();
    this.store.setState(({ roles }) => ({ roles: { [me]: roles[me] } }));
    for (const pubkey of this.#requested) this.#queued.add(pubkey);
    this.#flush();
  }

  /** Applies events in one update, because every avatar on screen subscribes to the store. */
  receive(events: Event[]) {
    const state = this.store.getState();
    let { profiles, roles } = state;
    for (const event of events) {
      if (changesRole(event)) {
        this.#roleSerials.set(tagValue(event, "p"), ++this.#lastSerial);
        roles = { ...roles, [tagValue(event, "p")]: tagValue(event, "role") || undefined };
      } else if (
        event.kind === Kind.Metadata &&
        event.created_at > (profiles[event.pubkey]?.event?.created_at ?? 0)
      ) {
        if (profiles === state.profiles) profiles = { ...profiles };
        // The relay's last decision stands until the next, so that a borrowed name never appears unmarked.
        profiles[event.pubkey] = withName(parseProfile(event), profiles[event.pubkey]?.shown);
      }
    }
    const retired = withRetired(state.retired, events);
    this.store.setState({ profiles, roles, retired });
    if (retired === state.retired) return;
    for (const [pubkey, { replacedBy }] of Object.entries(retired))
      if (replacedBy && this.#requested.has(pubkey)) this.lookUp(replacedBy);
  }

  #applyLive(events: Event[]) {
    for (const event of events) {
      // A replacement gives the new key the old key's right to its name.
      const renamed = event.kind === Kind.Metadata ? event.pubkey : tagValue(event, "replaced-by");
      const changed = changesRole(event) ? tagValue(event, "p") : renamed;
      this.lookUpAgain(changed);
    }
    this.receive(events);
  }

  #receiveNames(serial: number, pubkeys: string[], names: Name[]) {
    const byKey = new Map(names.map((name) => [name.pubkey, name]));
    const profiles = { ...this.store.getState().profiles };
    for (const pubkey of pubkeys.filter((key) => advance(this.#nameSerials, key, serial))) {
      const event = profiles[pubkey]?.event;
      const shown = byKey.get(pubkey);
      if (event) profiles[pubkey] = withName(parseProfile(event), shown);
      else if (shown) profiles[pubkey] = withName({ pubkey, name: unnamed(pubkey) }, shown);
      else delete profiles[pubkey];
    }
    this.store.setState({ profiles });
  }

  /** Discards the profile events that a lookup did not find, unless they arrived after it began. */
  #forgetProfiles(pubkeys: string[], before: People["profiles"]) {
    const profiles = { ...this.store.getState().profiles };
    for (const pubkey of pubkeys) {
      const { event, shown } = profiles[pubkey] ?? {};
      if (event && event === before[pubkey]?.event)
        profiles[pubkey] = withName({ pubkey, name: unnamed(pubkey) }, shown);
    }
    this.store.setState({ profiles });
  }

  #flush() {
    if (this.#queued.size === 0) return;
    const pubkeys = [...new Set([...this.#queued, ...this.#postponed.splice(0)])];
    this.#queued.clear();
    for (const keys of chunks(pubkeys, maxLookupKeys)) {
      const lookup = retry(() => this.#fetch(keys), this.environment.clock).catch(console.warn);
      this.#lookups = this.#lookups.then(() => lookup);
    }
  }

  async #fetch(authors: string[]) {
    const { query, extraFilter, fetchNames, onLookedUp, me } = this.environment;
    const serial = ++this.#lastSerial;
    const before = this.store.getState().profiles;
    const [events, names] = await Promise.all([
      query(
        { kinds: [Kind.Metadata], authors },
        { kinds: [Kind.IdentityArchived], "#p": authors },
        extraFilter(authors),
      ),
      fetchNames(authors).catch(console.warn), // the profiles' own names are shown meanwhile
    ]);
    const found = new Set(events.filter(({ kind }) => kind === Kind.Metadata).map(({ pubkey }) => pubkey));
    this.#forgetProfiles(
      authors.filter((pubkey) => !found.has(pubkey)),
      before,
    );
    this.receive(events);
    // The app looks up each person only once, so without a retry a guest would stay unmarked.
    if (names) this.#receiveNames(serial, authors, names);
    else keepTrying(() => this.reloadNames(authors), this.environment.clock);
    const saved = { ...this.store.getState().saved };
    for (const pubkey of authors) delete saved[pubkey];
    this.store.setState({ saved });
    onLookedUp(authors, events);
    // A guest reads neither a replaced key's profile nor its announcement, only the notices in its channels.
    const { profiles, retired, roles, loaded } = this.store.getState();
    if (loaded && roles[me()] !== "guest") return;
    const unknown = authors.filter(
      (pubkey) => !profiles[pubkey]?.event && !retired[pubkey] && !roles[pubkey],
    );
    if (unknown.length > 0) this.receive(await query({ kinds: [Kind.SystemMessage], "#p": unknown }));
  }
}
