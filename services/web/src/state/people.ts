import type { Filter } from "nostr-tools/filter";
import { useEffect } from "react";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { type Event, isHex32, Kind, now, parseObject, tagValue } from "../relay/events";
import { api, query } from "../relay/http";
import { keepTrying, retry } from "../relay/retry";
import type { Name, User } from "../relay/schema";
import { me, useSession } from "../relay/session";
import { onOnline, publish, queryStored, subscribeForever } from "../relay/socket";
import { refreshLists, type Source, useList } from "./lists";
import { qualifiedName, tellApart } from "./namesakes";
import { type RetiredKeys, succession, withRetired } from "./retired";
import { restoreProfiles, savedProfile, saveProfiles } from "./savedProfiles";
import { forgetStatuses, receiveStatuses, statusFilter } from "./status";

/** Keeps the results of one lookup within the relay's limit. */
const maxLookupKeys = 500;
/** The relay's limit on results per filter. */
const maxResults = 1000;
/** How long lookups and updates wait for others to share their request or rendering. */
const batchDelayMs = 30;
/** How long the relay needs to index a name. Changes within this time also share a reload of the lists. */
const indexDelayMs = 1000;
/** How long a list waits for its profiles. */
const profileTimeoutMs = 3000;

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
  /** Whether the user's own role has arrived. */
  loaded: boolean;
  relayKey: string;
  profiles: Record<string, Profile>;
  /** The community roles that lists and changes have revealed, by public key. */
  roles: Record<string, string | undefined>;
  retired: RetiredKeys;
}

export const usePeople = create<People>(() => ({
  loaded: false,
  relayKey: "",
  profiles: {},
  roles: {},
  retired: {},
}));

export const isManager = (role?: string) => role === "owner" || role === "admin";

export const useMyRole = () => usePeople((state) => state.roles[me()]);

/** Reports whether the user is a guest, or may yet turn out to be. */
export const useIsGuest = () => usePeople(({ roles, loaded }) => !loaded || roles[me()] === "guest");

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

/** Applies events in one update, because every avatar on screen subscribes to the store. */
function receive(events: Event[]) {
  const state = usePeople.getState();
  let { profiles, roles } = state;
  for (const event of events) {
    if (event.kind === Kind.RelayMemberAdded || event.kind === Kind.RelayMemberRemoved) {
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
  usePeople.setState({ profiles, roles, retired });
  if (retired === state.retired) return;
  for (const [pubkey, { replacedBy }] of Object.entries(retired))
    if (replacedBy && requested.has(pubkey)) lookUp(replacedBy);
}

const arrived: Event[] = [];
let refreshDue = false;

function flushArrived() {
  const events = arrived.splice(0);
  for (const event of events) {
    // A replacement gives the new key the old one's right to its name.
    const renamed = event.kind === Kind.Metadata ? event.pubkey : tagValue(event, "replaced-by");
    if (requested.delete(renamed)) lookUp(renamed);
  }
  receive(events);
  if (refreshDue) return;
  refreshDue = true;
  setTimeout(() => {
    refreshDue = false;
    refreshLists();
  }, indexDelayMs);
}

const requested = new Set<string>();
const queued: string[] = [];
const postponed: string[] = [];

/** Loads a user's profile once. Calls in quick succession share a request. */
export function lookUp(pubkey: string) {
  if (requested.has(pubkey) || !isHex32(pubkey) || pubkey === usePeople.getState().relayKey) return;
  requested.add(pubkey);
  if (queued.push(pubkey) === 1) setTimeout(flushLookups, batchDelayMs);
}

let lookups: Promise<unknown> = Promise.resolve();

const announcements = (pubkeys: string[]) => ({ kinds: [Kind.IdentityArchived], "#p": pubkeys });

async function fetchPeople(authors: string[]) {
  const [events, names] = await Promise.all([
    queryStored({ kinds: [Kind.Metadata], authors }, announcements(authors), statusFilter(authors)),
    fetchNames(authors),
  ]);
  receive(events);
  receiveStatuses(events);
  if (names) receiveNames(authors, names);
  saveProfiles(authors, usePeople.getState().profiles);
  usePeople.setState({}); // placeholders may have lost their saved names
  // A guest reads neither a replaced key's profile nor its announcement, only the notices in its channels.
  const { profiles, retired, roles, loaded } = usePeople.getState();
  if (loaded && roles[me()] !== "guest") return;
  const unknown = authors.filter((pubkey) => !profiles[pubkey] && !retired[pubkey] && !roles[pubkey]);
  if (unknown.length > 0) receive(await queryStored({ kinds: [Kind.SystemMessage], "#p": unknown }));
}

function flushLookups() {
  if (queued.length > 0) queued.push(...postponed.splice(0));
  while (queued.length > 0) {
    const keys = queued.splice(0, maxLookupKeys);
    const lookup = retry(() => fetchPeople(keys)).catch(console.warn);
    lookups = lookups.then(() => lookup);
  }
}

/** Loads the profiles of a page of people. The names in the page lack the marks of borrowed names. */
export async function loadProfiles(users: User[]) {
  for (const { pubkey } of users) lookUp(pubkey);
  flushLookups();
  await Promise.race([lookups, new Promise((resolve) => setTimeout(resolve, profileTimeoutMs))]);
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
  await loadInGroups(pubkeys, (authors) => ({ kinds: [Kind.Metadata], authors }));
  return pubkeys.length;
}

function receiveRoles(users: User[]) {
  const listed = Object.fromEntries(users.map(({ pubkey, role }) => [pubkey, role]));
  usePeople.setState(({ roles }) => ({ roles: { ...roles, ...listed } }));
}

async function receiveUsers(page: { users: User[]; next?: string; total?: number }) {
  receiveRoles(page.users);
  await loadProfiles(page.users);
  return { items: page.users, next: page.next, total: page.total };
}

/** Everybody who has access and a name, including agents. A guest finds those who share a channel. */
export const everybody: Source<User> = {
  id: "users",
  load: async (query) => receiveUsers(await api("GET /api/users", { query })),
};

/** The community's owners, admins and other members. It includes those without a name. */
export const communityMembers: Source<User> = {
  id: "members",
  load: async (query) => receiveUsers(await api("GET /api/members", { query })),
};

async function loadRole(pubkey: string) {
  const { users } = await api("GET /api/members", { query: { pubkey: [pubkey] } });
  receiveRoles([users[0] ?? { pubkey }]);
}

/** Returns a user's role in the community. It is undefined for a non-member, and to a guest. */
export function useRole(pubkey: string): string | undefined {
  useEffect(() => {
    if (isHex32(pubkey) && !(pubkey in usePeople.getState().roles)) loadRole(pubkey).catch(console.warn);
  }, [pubkey]);
  return usePeople(({ roles }) => roles[pubkey]);
}

async function loadOwnRole() {
  await loadRole(me());
  usePeople.setState({ loaded: true });
}

/** Orders people or channels by name. */
export const byName = (a: { name: string }, b: { name: string }) => a.name.localeCompare(b.name);

/** A profile with the role that its list gives it. named is false if the user has not set a name. */
export type Listed = Profile & { role?: string; named: boolean };

/** Like useList, but returns profiles. The caller must filter them by the text. */
export function useUsers(source: Source<User> | false, text = "") {
  const list = useList(source, text);
  const profiles = useProfiles(list.data?.map(({ pubkey }) => pubkey) ?? []);
  const data = list.data?.map(
    ({ pubkey, role, name }, i): Listed => ({
      ...(profiles[i] as Profile),
      pubkey,
      role,
      named: Boolean(name),
    }),
  );
  return { ...list, data };
}

/**
 * Returns at least the people whose name matches a text, sorted by name. In a large community, that is
 * the first page of them. Names that look alike are qualified.
 */
export const useDirectory = (enabled = true, text = ""): Profile[] =>
  tellApart(useUsers(enabled && everybody, text).data ?? []).sort(byName);

/** Updates the user's profile, keeping the fields that other clients have set. */
export async function saveProfile(changes: { name: string; about?: string; picture?: string }) {
  const [previous] = await query({ kinds: [Kind.Metadata], authors: [me()] });
  const content = JSON.stringify({
    ...parseObject(previous?.content),
    ...changes,
    display_name: changes.name,
  });
  await publish(Kind.Metadata, [], content, Math.max(now(), (previous?.created_at ?? 0) + 1));
  useSession.setState({ pendingName: undefined });
}

const newcomerListeners = new Set<() => void>();

/** Calls listener when someone joins the community or changes roles. It returns a function to stop. */
export function onNewcomer(listener: () => void) {
  newcomerListeners.add(listener);
  return () => void newcomerListeners.delete(listener);
}

/** Keeps profiles, statuses and roles up to date, and announces the user's presence. */
export function syncPeople(relayKey: string) {
  restoreProfiles();
  usePeople.setState({ relayKey });
  // The user's profile comes with the subscription. Its name is confirmed with the first other lookup.
  requested.add(me());
  postponed.push(me());
  let started = false;
  subscribeForever({
    filters: [
      {
        kinds: [
          Kind.Metadata,
          Kind.RelayMemberAdded,
          Kind.RelayMemberRemoved,
          Kind.IdentityArchived,
          Kind.UserStatus,
        ],
        limit: 0,
      },
    ],
    initial: [{ kinds: [Kind.Metadata], authors: [me()], limit: 1 }, statusFilter([me()])],
    onEvent: (event) => {
      if (event.kind === Kind.RelayMemberAdded) for (const listener of newcomerListeners) listener();
      if (event.kind === Kind.UserStatus) receiveStatuses(requested.has(event.pubkey) ? [event] : []);
      else if (!started) receive([event]);
      else if (arrived.push(event) === 1) setTimeout(flushArrived, batchDelayMs);
    },
    onStart: () => {
      started = true;
    },
    onGap: () => {
      usePeople.setState(({ roles }) => ({ roles: { [me()]: roles[me()] } }));
      forgetStatuses();
      queued.push(...requested);
      flushLookups();
      refreshLists();
    },
    // A user who has become a guest cannot read the event that says so.
    onCaughtUp: () => keepTrying(loadOwnRole),
  });
  onOnline(() => {
    publish(Kind.Presence, [], "online").catch(console.warn);
    const name = useSession.getState().pendingName;
    if (name) saveProfile({ name }).catch(console.warn);
  });
}
