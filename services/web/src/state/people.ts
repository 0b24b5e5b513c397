import type { Filter } from "nostr-tools/filter";
import { useEffect, useMemo } from "react";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { type Event, isHex32, Kind, now, parseObject, tagsNamed, tagValue } from "../relay/events";
import { api, query } from "../relay/http";
import type { Name } from "../relay/schema";
import { me, useSession } from "../relay/session";
import { onOnline, publish, queryStored, subscribe } from "../relay/socket";
import { useCommunity } from "./community";
import { qualifiedName, tellApart } from "./namesakes";
import { type RetiredKeys, succession, withRetired } from "./retired";
import { restoreProfiles, savedProfile, saveProfiles } from "./savedProfiles";

/** The relay's limit on keys per presence query. */
const maxLookupKeys = 500;
/** The relay's limit on results per filter. */
const maxResults = 1000;
/** How long lookups and updates wait for others to share their request or rendering. */
const batchDelayMs = 30;

export interface Profile {
  pubkey: string;
  /** The name to show. A borrowed one ends with part of the key. */
  name: string;
  /** The relay's decision on the name, once it is known. */
  shown?: Name;
  about?: string;
  /** The blob name of the picture's thumbnail. Pictures on other servers are never loaded. */
  picture?: string;
  /** Whether the profile says that it is automated (NIP-24). */
  bot?: boolean;
  event?: Event;
}

interface People {
  /** Whether the roles have arrived. */
  loaded: boolean;
  /** Whether useDirectory has loaded the profiles. */
  directoryLoaded: boolean;
  relayKey: string;
  profiles: Record<string, Profile>;
  online: Record<string, boolean>;
  /** Community roles by public key. */
  roles: Record<string, string>;
  retired: RetiredKeys;
}

export const usePeople = create<People>(() => ({
  loaded: false,
  directoryLoaded: false,
  relayKey: "",
  profiles: {},
  online: {},
  roles: {},
  retired: {},
}));

export const isManager = (role?: string) => role === "owner" || role === "admin";

export const useMyRole = () => usePeople((state) => state.roles[me()]);

/**
 * Reports whether the user is a guest, or may yet turn out to be. A guest cannot read the member list.
 * An open community may have no members, so a missing list proves nothing there.
 */
export function useIsGuest(): boolean {
  const closed = Boolean(useCommunity().data?.limitation?.restricted_writes);
  return usePeople(
    ({ roles, loaded }) => !loaded || roles[me()] === "guest" || (closed && Object.keys(roles).length === 0),
  );
}

const placeholders = new Map<string, Profile>();

const unnamed = (key: string) => (key ? `Unnamed ${key.slice(0, 4)}` : "Unknown");

/** Placeholders are cached, because selectors compare profiles by identity. */
function placeholder(pubkey: string): Profile {
  const key = isHex32(pubkey) ? pubkey : "";
  const saved = savedProfile(key);
  const name = key === usePeople.getState().relayKey ? "Apiary" : (saved?.name ?? unnamed(key));
  if (placeholders.get(key)?.name !== name)
    placeholders.set(key, { pubkey: key, name, picture: saved?.picture });
  return placeholders.get(key) as Profile;
}

/** Returns the key that has replaced a key, or else the key itself. It loads nothing. */
export const currentKey = (pubkey: string) =>
  succession(usePeople.getState().retired, pubkey).at(-1) as string;

/**
 * Returns the profile that is known now, or a placeholder. It loads nothing. For a replaced key, it is
 * the profile of the person's latest key that has one.
 */
export function profileOf(pubkey: string): Profile {
  if (!isHex32(pubkey)) return placeholder(pubkey);
  const { profiles, retired } = usePeople.getState();
  const named = succession(retired, pubkey).findLast((key) => profiles[key]) ?? pubkey;
  return profiles[named] ?? placeholder(currentKey(pubkey));
}

function parseProfile(event: Event): Profile {
  const fields = parseObject(event.content);
  const text = (name: string) => (typeof fields[name] === "string" ? fields[name].trim() : "");
  const hash = text("picture").match(/[0-9a-f]{64}/)?.[0];
  return {
    pubkey: event.pubkey,
    name: (text("display_name") || text("name") || unnamed(event.pubkey)).slice(0, 80),
    about: text("about"),
    bot: fields.bot === true,
    picture: hash && `${hash}.thumb.jpg`,
    event,
  };
}

/** Replaces the name in a profile with the one that the relay has decided on. */
function withName(profile: Profile, shown?: Name): Profile {
  if (!shown) return profile;
  return { ...profile, shown, name: shown.borrowed ? qualifiedName(shown) : shown.name };
}

/** Asks the relay what to call users. If it cannot say, their profiles' own names are shown. */
const fetchNames = (pubkeys: string[]) =>
  api("POST /api/names", { body: { pubkeys } }).then(({ names }) => names, console.warn);

function receiveNames(pubkeys: string[], names: Name[]) {
  const byKey = new Map(names.map((name) => [name.pubkey, name]));
  const profiles = { ...usePeople.getState().profiles };
  for (const pubkey of pubkeys) {
    const event = profiles[pubkey]?.event;
    const shown = byKey.get(pubkey);
    if (event) profiles[pubkey] = withName(parseProfile(event), shown);
    else if (shown) profiles[pubkey] = withName({ pubkey, name: shown.name }, shown);
  }
  usePeople.setState({ profiles });
}

let rolesUpdatedAt = 0;

/** Applies events in one update, because every avatar on screen subscribes to the store. */
function receive(events: Event[]) {
  const state = usePeople.getState();
  let { profiles, online, roles } = state;
  for (const event of events) {
    if (event.kind === Kind.Presence) {
      if (online === state.online) online = { ...online };
      online[event.pubkey === state.relayKey ? tagValue(event, "p") : event.pubkey] =
        event.content !== "offline";
    } else if (event.kind === Kind.Members && event.created_at >= rolesUpdatedAt) {
      rolesUpdatedAt = event.created_at;
      roles = Object.fromEntries(tagsNamed(event, "member").map((tag) => tag.slice(1)));
    } else if (
      event.kind === Kind.Profile &&
      event.created_at > (profiles[event.pubkey]?.event?.created_at ?? 0)
    ) {
      if (profiles === state.profiles) profiles = { ...profiles };
      // The relay's last decision stands until the next, so that a borrowed name never appears unmarked.
      profiles[event.pubkey] = withName(parseProfile(event), profiles[event.pubkey]?.shown);
    }
  }
  const retired = withRetired(state.retired, events);
  usePeople.setState({ profiles, online, roles, retired });
  if (retired === state.retired) return;
  for (const [pubkey, { replacedBy }] of Object.entries(retired))
    if (replacedBy && requested.has(pubkey)) lookUp(replacedBy);
}

const arrived: Event[] = [];

function flushArrived() {
  const events = arrived.splice(0);
  for (const event of events) {
    // A replacement gives the new key the old one's right to its name.
    const renamed = event.kind === Kind.Profile ? event.pubkey : tagValue(event, "replaced-by");
    if (requested.delete(renamed)) lookUp(renamed);
  }
  receive(events);
}

const requested = new Set<string>();
const queued: string[] = [];

/** Loads a user's profile and presence once. Calls in quick succession share a request. */
function lookUp(pubkey: string) {
  if (requested.has(pubkey) || !isHex32(pubkey) || pubkey === usePeople.getState().relayKey) return;
  requested.add(pubkey);
  if (queued.push(pubkey) === 1) setTimeout(flushLookups, batchDelayMs);
}

let lookups: Promise<unknown> = Promise.resolve();

const announcements = (pubkeys: string[]) => ({ kinds: [Kind.IdentityArchived], "#p": pubkeys });

async function fetchPeople(authors: string[]) {
  const [events, names] = await Promise.all([
    queryStored(
      { kinds: [Kind.Profile], authors },
      { kinds: [Kind.Presence], authors },
      announcements(authors),
    ),
    fetchNames(authors),
  ]);
  receive(events);
  if (names) receiveNames(authors, names);
  saveProfiles(authors, usePeople.getState().profiles);
  usePeople.setState({}); // placeholders may have lost their saved names
  // A guest reads neither a replaced key's profile nor its announcement, only the notices in its channels.
  const { profiles, retired, roles } = usePeople.getState();
  const unknown = authors.filter((pubkey) => !profiles[pubkey] && !retired[pubkey] && !roles[pubkey]);
  if (unknown.length > 0) receive(await queryStored({ kinds: [Kind.SystemMessage], "#p": unknown }));
}

function flushLookups() {
  while (queued.length > 0) {
    // A failed lookup is repeated after the next reconnect.
    const lookup = fetchPeople(queued.splice(0, maxLookupKeys)).catch(console.warn);
    lookups = lookups.then(() => lookup);
  }
}

/** Loads profiles, and returns those that are known after that or after timeoutMs. */
export async function loadProfiles(pubkeys: string[], timeoutMs: number): Promise<Profile[]> {
  pubkeys.forEach(lookUp);
  flushLookups();
  await Promise.race([lookups, new Promise((resolve) => setTimeout(resolve, timeoutMs))]);
  return pubkeys.map(profileOf);
}

/** Returns a profile for each key, with a placeholder for those that are not known. */
export function useProfiles(pubkeys: string[]): Profile[] {
  useEffect(() => pubkeys.forEach(lookUp), [pubkeys]);
  return usePeople(useShallow(() => pubkeys.map(profileOf)));
}

export const useProfile = (pubkey: string) => useProfiles([pubkey])[0] as Profile;

/** Returns the name that a key itself has given, even if the key was replaced. */
export function useOwnName(pubkey: string): string {
  useEffect(() => lookUp(pubkey), [pubkey]);
  return usePeople(({ profiles }) => (profiles[pubkey] ?? placeholder(pubkey)).name);
}

/** Queries the keys in groups that fit one filter, and applies the results. */
async function loadInGroups(pubkeys: string[], filter: (pubkeys: string[]) => Filter) {
  for (let i = 0; i < pubkeys.length; i += maxLookupKeys)
    receive(await queryStored(filter(pubkeys.slice(i, i + maxLookupKeys))));
}

/** Loads all replaced keys and imported authors with their profiles, and returns their number. */
export async function loadRetiredKeys(): Promise<number> {
  const filter = { kinds: [Kind.IdentityArchived], limit: maxResults };
  let page = await query(filter);
  for (let last = page.at(-1); last; last = page.at(-1)) {
    receive(page);
    page = await query({ ...filter, until: last.created_at, before_id: last.id });
  }
  const pubkeys = Object.keys(usePeople.getState().retired);
  await loadInGroups(pubkeys, (authors) => ({ kinds: [Kind.Profile], authors }));
  return pubkeys.length;
}

let directoryRequested = false;

async function loadDirectory() {
  const events = await queryStored({ kinds: [Kind.Profile], limit: maxResults });
  const outsiders = events.map(({ pubkey }) => pubkey).filter((key) => !usePeople.getState().roles[key]);
  await loadInGroups(outsiders, announcements);
  receive(events);
  usePeople.setState({ directoryLoaded: true });
  if (events.length < maxResults) return;
  const { roles, profiles } = usePeople.getState();
  for (const pubkey of Object.keys(roles)) if (!profiles[pubkey]) lookUp(pubkey);
}

/** Orders people or channels by name. */
export const byName = (a: { name: string }, b: { name: string }) => a.name.localeCompare(b.name);

/**
 * Returns all members and all other users with a profile, sorted by name. That loads every profile
 * in the community, so leave enabled false until the list is shown. The result is empty until then.
 * Names that look alike are qualified. Replaced keys and imported authors are left out.
 */
export function useDirectory(enabled = true): Profile[] {
  const profiles = usePeople((state) => enabled && state.profiles);
  const roles = usePeople((state) => enabled && state.roles);
  const retired = usePeople((state) => enabled && state.retired);
  useEffect(() => {
    if (!enabled || directoryRequested) return;
    directoryRequested = true;
    loadDirectory().catch(() => {
      directoryRequested = false;
    });
  }, [enabled]);
  return useMemo(() => {
    const active = Object.keys({ ...roles, ...profiles }).filter((pubkey) => !(pubkey in (retired || {})));
    return tellApart(active.map(profileOf)).sort(byName);
  }, [profiles, roles, retired]);
}

/** Updates the user's profile, keeping the fields that other clients have set. */
export async function saveProfile(changes: { name: string; about?: string; picture?: string }) {
  const [previous] = await query({ kinds: [Kind.Profile], authors: [me()] });
  const content = JSON.stringify({
    ...parseObject(previous?.content),
    ...changes,
    display_name: changes.name,
  });
  await publish(Kind.Profile, [], content, Math.max(now(), (previous?.created_at ?? 0) + 1));
  useSession.setState({ pendingName: undefined });
}

/** Keeps profiles, roles and presence up to date, and announces the user's presence. */
export function syncPeople(relayKey: string) {
  restoreProfiles();
  usePeople.setState({ relayKey });
  subscribe({
    filters: [
      { kinds: [Kind.Members] },
      { kinds: [Kind.Profile, Kind.Presence, Kind.IdentityArchived], limit: 0 },
    ],
    onEvent: (event) => arrived.push(event) === 1 && setTimeout(flushArrived, batchDelayMs),
    onGap: () => {
      directoryRequested = false;
    },
    onStart: () => {
      flushArrived();
      usePeople.setState({ loaded: true });
    },
  });
  onOnline(() => {
    // Presence changes are not replayed after a reconnect.
    usePeople.setState({ online: { [me()]: true } });
    queued.push(...requested);
    flushLookups();
    publish(Kind.Presence, [], "online").catch(console.warn);
    const name = useSession.getState().pendingName;
    if (name) saveProfile({ name }).catch(console.warn);
  });
}
