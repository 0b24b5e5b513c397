import { npubEncode } from "nostr-tools/nip19";
import { useEffect } from "react";
import { create } from "zustand";
import { type Event, isHex32, Kind, now, parseObject, tagsNamed, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { me, useSession } from "../relay/session";
import { onOnline, publish, subscribe } from "../relay/socket";

/** The relay's limit on keys per presence query. */
const maxLookupKeys = 500;

export interface Profile {
  pubkey: string;
  name: string;
  about?: string;
  /** The blob name of the picture's thumbnail. Pictures on other servers are never loaded. */
  picture?: string;
  event?: Event;
}

interface People {
  /** Whether the roles have arrived. */
  loaded: boolean;
  relayKey: string;
  profiles: Record<string, Profile>;
  online: Record<string, boolean>;
  /** Community roles by public key. */
  roles: Record<string, string>;
}

export const usePeople = create<People>(() => ({
  loaded: false,
  relayKey: "",
  profiles: {},
  online: {},
  roles: {},
}));

export const isManager = (role?: string) => role === "owner" || role === "admin";

export const useMyRole = () => usePeople((state) => state.roles[me()]);

function placeholder(pubkey: string): Profile {
  if (pubkey === usePeople.getState().relayKey) return { pubkey, name: "Apiary" };
  return { pubkey, name: isHex32(pubkey) ? `${npubEncode(pubkey).slice(0, 12)}…` : "Unknown" };
}

function parseProfile(event: Event): Profile {
  const fields = parseObject(event.content);
  const text = (name: string) => (typeof fields[name] === "string" ? fields[name].trim() : "");
  const hash = text("picture").match(/[0-9a-f]{64}/)?.[0];
  return {
    pubkey: event.pubkey,
    name: (text("display_name") || text("name") || placeholder(event.pubkey).name).slice(0, 80),
    about: text("about"),
    picture: hash && `${hash}.thumb.jpg`,
    event,
  };
}

let rolesUpdatedAt = 0;

function receive(event: Event) {
  const { profiles, online, relayKey } = usePeople.getState();
  if (event.kind === Kind.Presence) {
    const pubkey = event.pubkey === relayKey ? tagValue(event, "p") : event.pubkey;
    usePeople.setState({ online: { ...online, [pubkey]: event.content !== "offline" } });
  } else if (event.kind === Kind.Members && event.created_at >= rolesUpdatedAt) {
    rolesUpdatedAt = event.created_at;
    usePeople.setState({ roles: Object.fromEntries(tagsNamed(event, "member").map((tag) => tag.slice(1))) });
  } else if (
    event.kind === Kind.Profile &&
    event.created_at > (profiles[event.pubkey]?.event?.created_at ?? 0)
  ) {
    usePeople.setState({ profiles: { ...profiles, [event.pubkey]: parseProfile(event) } });
  }
}

const requested = new Set<string>();
const queued: string[] = [];

/** Loads a user's profile and presence once. Calls in quick succession share a request. */
function lookUp(pubkey: string) {
  if (requested.has(pubkey) || !isHex32(pubkey)) return;
  requested.add(pubkey);
  if (queued.push(pubkey) === 1) setTimeout(flushLookups, 20);
}

function flushLookups() {
  while (queued.length > 0) {
    const authors = queued.splice(0, maxLookupKeys);
    for (const kind of [Kind.Profile, Kind.Presence]) {
      query({ kinds: [kind], authors }).then((events) => events.forEach(receive), console.warn);
    }
  }
}

/** Returns a profile for each key, with a placeholder for those that are not known. */
export function useProfiles(pubkeys: string[]): Profile[] {
  const profiles = usePeople((state) => state.profiles);
  useEffect(() => pubkeys.forEach(lookUp), [pubkeys]);
  return pubkeys.map((pubkey) => (isHex32(pubkey) && profiles[pubkey]) || placeholder(pubkey));
}

export const useProfile = (pubkey: string) => useProfiles([pubkey])[0] as Profile;

/** Returns all members and all other users with a known profile, sorted by name. */
export function useDirectory(): Profile[] {
  const { profiles, roles } = usePeople();
  return useProfiles(Object.keys({ ...roles, ...profiles })).sort((a, b) => a.name.localeCompare(b.name));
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
  usePeople.setState({ relayKey });
  subscribe({
    filters: [{ kinds: [Kind.Members] }, { kinds: [Kind.Profile] }, { kinds: [Kind.Presence], limit: 0 }],
    onEvent: receive,
    onStart: () => usePeople.setState({ loaded: true }),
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
