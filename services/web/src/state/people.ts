// Connects the PeopleState to the relay and to React.

import { useEffect } from "react";
import useSWR from "swr";
import { useShallow } from "zustand/shallow";
import { t } from "../i18n";
import { chunks } from "../relay/batch";
import { type Event, isHex32, Kind, now, parseObject, tagValue } from "../relay/events";
import { api, query } from "../relay/http";
import { refillMs } from "../relay/pace";
import { keepTrying } from "../relay/retry";
import type { ChannelStatus, User } from "../relay/schema";
import { me, useSession } from "../relay/session";
import { onOnline, publish, queryStored, subscribeForever } from "../relay/socket";
import { systemClock } from "../relay/timers";
import { slowRefreshMs } from "./community";
import { refreshLists, refreshListsSoon, type Source, useList } from "./lists";
import { maxLookupKeys, PeopleState, type Profile } from "./peopleState";
import { succession } from "./retired";
import { restoreProfiles, saveProfiles } from "./savedProfiles";
import { forgetStatuses, receiveStatuses, statusFilter } from "./status";

export type { Profile };

/** The relay's limit on results per filter. */
const maxResults = 1000;

const state: PeopleState = new PeopleState({
  clock: systemClock,
  me,
  query: queryStored,
  fetchNames: (body) => api("POST /api/names", { body }),
  onLookedUp: (pubkeys, events) => {
    receiveStatuses(events);
    saveProfiles(pubkeys, state.store.getState().profiles);
  },
});

export const { store: usePeople, confirmNames, isNamed, isSettled, whenSettled } = state;
export const { loadProfiles, lookUp, lookUpAgain, lookUpNow } = state;

export const isManager = (role?: string) => role === "owner" || role === "admin";

export const useMyRole = () => usePeople((state) => state.roles[me()]);

/** Reports whether the user is a guest, or may yet turn out to be. */
export const useIsGuest = () => usePeople(({ roles, loaded }) => !loaded || roles[me()] === "guest");

/** Returns the key that has replaced a key, or else the key itself. It loads nothing. */
export const currentKey = (pubkey: string) =>
  succession(usePeople.getState().retired, pubkey).at(-1) as string;

/**
 * Returns the profile that is known now, or a placeholder. It loads nothing. For a replaced key, it is
 * the profile of the person's latest key that has one.
 */
export const profileOf = (pubkey: string) => state.profileIn(usePeople.getState(), pubkey);

function useHeld(pubkeys: string[]) {
  const key = pubkeys.filter(isHex32).join();
  useEffect(() => (key ? state.hold(key.split(",")) : undefined), [key]);
}

/** Returns a profile for each key, with a placeholder for those that are not known. */
export function useProfiles(pubkeys: string[]): Profile[] {
  useHeld(pubkeys);
  return usePeople(useShallow((people) => pubkeys.map((pubkey) => state.profileIn(people, pubkey))));
}

export const useProfile = (pubkey: string) => useProfiles([pubkey])[0] as Profile;

/** Returns a name with the person's standing, such as "Gina Park (guest)", for places without a badge. */
export function markedName({ name, shown }: Profile): string {
  if (shown?.standing === "guest") return t("{name} (guest)", { name });
  return shown?.standing === "deactivated" ? t("{name} (deactivated)", { name }) : name;
}

/** How long text that cannot be corrected later, such as an alert, waits for a name. */
export const nameTimeoutMs = refillMs + 1000;

/** Reports whether a user's name has arrived. It loads nothing. */
export const useHasName = (pubkey: string) => usePeople(() => isSettled(pubkey));

const standingRefreshMs = 60_000;

// The others are about to be looked up anyway.
const reloadStandings = (pubkeys: string[]) => state.reloadNames(pubkeys.map(currentKey).filter(isNamed));

/**
 * Keeps the standing of a few people current on screen. A guest gets no event when it changes. With inPage, the
 * first check is left to confirmStandings, and a member's conversation can stay open without a request each minute.
 */
export function useCurrentStanding(pubkeys: string[], { inPage = false } = {}) {
  const isGuest = useIsGuest();
  useSWR(pubkeys.length > 0 && ["standing", ...pubkeys], () => reloadStandings(pubkeys), {
    refreshInterval: inPage && !isGuest ? slowRefreshMs : standingRefreshMs,
    revalidateOnFocus: false,
    revalidateOnMount: !inPage,
  });
}

/** Reloads the people in a conversation whose standing differs from that in its page. */
export function confirmStandings(peers: string[], { guests, deactivated }: Partial<ChannelStatus>) {
  const inPage = (key: string) =>
    (guests?.includes(key) && "guest") || (deactivated?.includes(key) && "deactivated");
  const changed = peers.filter((key) => (inPage(key) || "") !== (profileOf(key).shown?.standing ?? ""));
  reloadStandings(changed).catch(console.warn);
}

/** Returns the name that a key itself has given, even if the key was replaced. */
export function useOwnName(pubkey: string): string {
  useHeld([pubkey]);
  return usePeople((people) => state.ownProfileIn(people, pubkey).name);
}

/** Loads all replaced keys and imported authors with their profiles, and returns their number. */
export async function loadRetiredKeys(): Promise<number> {
  const filter = { kinds: [Kind.IdentityArchived], limit: maxResults };
  let page = await query(filter);
  for (let last = page.at(-1); last; last = page.at(-1)) {
    state.receive(page);
    page = await query({ ...filter, until: last.created_at, before_id: last.id });
  }
  const pubkeys = Object.keys(usePeople.getState().retired);
  for (const authors of chunks(pubkeys, maxLookupKeys))
    state.receive(await queryStored({ kinds: [Kind.Metadata], authors }));
  return pubkeys.length;
}

async function loadUsers(load: () => Promise<{ users: User[]; next?: string; total?: number }>) {
  const { users, next, total } = await state.loadRoles(load);
  await loadProfiles(users);
  return { items: users, next, total };
}

/** Everybody who has access and a name, including agents. A guest finds those who share a channel. */
export const everybody: Source<User> = {
  id: "users",
  load: (query) => loadUsers(() => api("GET /api/users", { query })),
};

/** The community's owners, admins and other members. It includes those without a name. */
export const communityMembers: Source<User> = {
  id: "members",
  load: (query) => loadUsers(() => api("GET /api/members", { query })),
};

const loadRole = (pubkey: string) =>
  state.loadRoles(() => api("GET /api/members", { query: { pubkey: [pubkey] } }), [pubkey]);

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

/** Tags that belong to one event, and not to the profile. */
const transientTags = ["nonce", "expected-revision"];

const queryOwnProfile = async () => (await query({ kinds: [Kind.Metadata], authors: [me()] }))[0];

const lastingTags = (profile?: Event) =>
  profile?.tags.filter(([name = ""]) => !transientTags.includes(name)) ?? [];

async function copyEarlierProfile() {
  const { event } = await api("GET /api/earlier-profile");
  if (await queryOwnProfile()) return true;
  if (event) await publish(Kind.Metadata, lastingTags(event), event.content);
  return Boolean(event);
}

let inheriting: Promise<boolean> | undefined;

/** Gives a key without a profile that of the key which it has replaced, and reports whether it has one now. */
export function inheritProfile(): Promise<boolean> {
  inheriting ??= copyEarlierProfile().finally(() => {
    inheriting = undefined;
  });
  return inheriting;
}

/** Publishes the name chosen with a new key, unless that key replaces one with a profile. */
async function publishPendingName() {
  const name = useSession.getState().pendingName;
  if (!name) return;
  if (await inheritProfile()) useSession.setState({ pendingName: undefined });
  else await saveProfile({ name });
}

/**
 * Updates the user's profile, keeping the fields and tags that other clients have set. A field that is
 * given as undefined is removed.
 */
export async function saveProfile(
  changes: Partial<Record<"name" | "about" | "picture" | "timezone", string>>,
) {
  const previous = await queryOwnProfile();
  const content = JSON.stringify({
    ...parseObject(previous?.content),
    ...changes,
    ...(changes.name && { display_name: changes.name }),
  });
  await publish(
    Kind.Metadata,
    lastingTags(previous),
    content,
    Math.max(now(), (previous?.created_at ?? 0) + 1),
  );
  if (changes.name) useSession.setState({ pendingName: undefined });
}

const newcomerListeners = new Set<(isGuest: boolean) => void>();

/** Calls listener when someone joins the community or changes roles. It returns a function to stop. */
export function onNewcomer(listener: (isGuest: boolean) => void) {
  newcomerListeners.add(listener);
  return () => void newcomerListeners.delete(listener);
}

/** Keeps profiles, statuses and roles up to date, and announces the user's presence. */
export function syncPeople(relayKey: string) {
  state.start(relayKey, restoreProfiles());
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
      if (event.kind === Kind.RelayMemberAdded)
        for (const listener of newcomerListeners) listener(tagValue(event, "role") === "guest");
      if (event.kind === Kind.UserStatus)
        return receiveStatuses(state.isRequested(event.pubkey) ? [event] : []);
      if (!started) return state.receive([event]);
      state.receiveLive(event);
      refreshListsSoon();
    },
    onStart: () => {
      started = true;
      if (!usePeople.getState().profiles[me()]?.event) inheritProfile().catch(console.warn);
    },
    onGap: () => {
      forgetStatuses();
      state.reload();
      refreshLists();
    },
    // A user who has become a guest cannot read the event that says so.
    onCaughtUp: () => keepTrying(loadOwnRole),
  });
  onOnline(() => {
    publish(Kind.Presence, [], "online").catch(console.warn);
    publishPendingName().catch(console.warn);
  });
}
