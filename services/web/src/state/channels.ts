// The channels that the user has joined, and any others that a screen has asked for. The cost of a
// reload therefore does not depend on the size of the community.

import type { Filter } from "nostr-tools/filter";
import { useEffect, useMemo } from "react";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { type Event, Kind, tagsNamed, tagValue, tagValues } from "../relay/events";
import { api } from "../relay/http";
import { keepTrying } from "../relay/retry";
import type { Channel as ListedChannel } from "../relay/schema";
import { me } from "../relay/session";
import { publish, queryStored, subscribe, subscribeForever, useConnection } from "../relay/socket";
import { flagsFilter, receiveFlags } from "./channelFlags";
import { refreshLists, type Source, useList, useReader } from "./lists";
import { byName, isManager, useMyRole, useProfiles } from "./people";

/** The relay accepts 128 channels in a subscription that also asks for stored events. */
const maxChannelsPerRequest = 100;
/** The relay's limit on results per filter. */
const maxResults = 1000;
/** The relay's limit on channels per page. */
const maxPageSize = 500;

/** What only the relay's directory tells about a channel. */
interface Membership {
  /** The user's own role. It is undefined unless they have joined. */
  role?: string;
  memberCount: number;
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

const useStore = create<Store>(() => ({ byId: new Map() }));
const metadata = new Map<string, Event>();
const pinLists = new Map<string, Event>();
const latestByKind = new Map<number, Map<string, Event>>([
  [Kind.ChannelMetadata, metadata],
  [Kind.ChannelPins, pinLists],
]);
const stateKinds = [...latestByKind.keys()];
/** request numbers the response that gave a membership, because responses can overtake each other. */
const memberships = new Map<string, Membership & { request: number; loadedAt?: number }>();
let lastRequest = 0;
const followed = new Set<string>();

const idOf = (event: Event) => tagValue(event, "d");

/** The idle time, in seconds, that marks a private channel as the backing channel of a huddle. */
export const backingChannelTtl = "3600";

const backsHuddle = (event: Event) =>
  tagValue(event, "ttl") === backingChannelTtl && tagsNamed(event, "private").length > 0;

function parseChannel(event: Event, { role, memberCount }: Membership): Channel {
  const id = idOf(event);
  const has = (name: string) => tagsNamed(event, name).length > 0;
  const visibility = has("private") ? "private" : "open";
  return {
    id,
    name: tagValue(event, "name") || id,
    topic: tagValue(event, "topic") || tagValue(event, "about"),
    about: tagValue(event, "about"),
    type: has("p") ? "direct" : visibility,
    layout: tagValue(event, "t"),
    archived: has("archived"),
    closed: has("closed"),
    restricted: has("restricted"),
    joined: Boolean(role),
    role,
    memberCount,
    updatedAt: event.created_at,
    peers: tagValues(event, "p").filter((pubkey) => pubkey !== me()),
    pins: pinLists.get(id)?.tags.filter(([name]) => name === "e" || name === "a") ?? [],
  };
}

function listJoined(byId: Store["byId"]): Channel[] {
  return [...byId.values()]
    .filter((channel): channel is Channel => Boolean(channel?.joined))
    .sort((a, b) => byName(a, b) || a.id.localeCompare(b.id));
}

/** Applies state events. complete lists the channels that are gone unless events describe them. */
function apply(events: Event[], complete: string[] = []) {
  const described = new Set(events.filter(({ kind }) => kind === Kind.ChannelMetadata).map(idOf));
  for (const id of complete.filter((id) => !described.has(id))) {
    for (const map of latestByKind.values()) map.delete(id);
  }
  for (const event of events) {
    const latest = latestByKind.get(event.kind);
    if (event.created_at >= (latest?.get(idOf(event))?.created_at ?? 0)) latest?.set(idOf(event), event);
  }
  publishChannels([...complete, ...events.map(idOf)], complete);
}

/** Updates the store. A channel appears once both its metadata and its membership are known. */
function publishChannels(ids: string[], complete: string[] = []) {
  const state = useStore.getState();
  const byId = new Map(state.byId);
  for (const id of new Set(ids)) {
    const event = metadata.get(id);
    const membership = memberships.get(id);
    if (event ? !membership : !complete.includes(id)) continue;
    const channel = event && membership && !backsHuddle(event) ? parseChannel(event, membership) : null;
    if (JSON.stringify(channel) !== JSON.stringify(byId.get(id))) byId.set(id, channel);
  }
  useStore.setState({ byId, joined: state.joined && listJoined(byId) });
}

/** Applies listed channels. The user is in none of the others among asked. */
function applyMemberships(request: number, listed: ListedChannel[], asked: string[]) {
  const byId = new Map(listed.map((channel) => [channel.id, channel]));
  const ids = [...byId.keys(), ...asked];
  for (const id of ids) {
    const known = memberships.get(id);
    if (request <= (known?.request ?? 0)) continue;
    const { role, member_count = known?.memberCount ?? 0 } = byId.get(id) ?? {};
    memberships.set(id, { role, memberCount: member_count, request, loadedAt: Date.now() });
  }
  publishChannels(ids);
}

/** Loads the user's role in channels, and their member counts. */
export async function loadMemberships(ids: string[]) {
  for (let i = 0; i < ids.length; i += maxChannelsPerRequest) {
    const id = ids.slice(i, i + maxChannelsPerRequest);
    const request = ++lastRequest;
    applyMemberships(request, (await api("GET /api/channels", { query: { id } })).channels, id);
  }
}

export const membershipIn = (id: string): Membership | undefined => memberships.get(id);

/** Returns the milliseconds since a membership was loaded. */
export const membershipAge = (id: string) => Date.now() - (memberships.get(id)?.loadedAt ?? 0);

export function adjustMemberCount(id: string, change: number) {
  const membership = memberships.get(id);
  if (membership) membership.memberCount += change;
  publishChannels([id]);
}

/** Loads the memberships in all of the user's channels, and returns their IDs. */
async function loadJoined(): Promise<string[]> {
  const request = ++lastRequest;
  const listed: ListedChannel[] = [];
  let cursor: string | undefined;
  do {
    const page = await api("GET /api/channels", { query: { joined: true, limit: maxPageSize, cursor } });
    listed.push(...page.channels);
    cursor = page.next;
  } while (cursor);
  applyMemberships(request, listed, [...memberships.keys()]);
  return listed.map(({ id }) => id);
}

const stateFilters = (ids: string[]): Filter[] =>
  stateKinds.map((kind) => ({ kinds: [kind], "#d": ids, limit: maxResults }));

async function reload(ids: string[]) {
  if (ids.length > 0) apply(await queryStored(...stateFilters(ids)), ids);
}

/** Loads the channels that are not followed yet, and keeps them up to date. */
async function follow(ids: string[]) {
  const fresh = [...new Set(ids)].filter((id) => !followed.has(id));
  const groups = [];
  while (fresh.length > 0) groups.push(followGroup(fresh.splice(0, maxChannelsPerRequest)));
  await Promise.all(groups);
}

function followGroup(ids: string[]): Promise<void> {
  for (const id of ids) followed.add(id);
  return new Promise((resolve) => {
    let stored: Event[] | undefined = [];
    subscribe({
      filters: [
        { kinds: stateKinds, "#h": ids, limit: 0 },
        { kinds: stateKinds, "#d": ids, limit: maxResults },
      ],
      onEvent: (event) => {
        if (tagValue(event, "h")) return; // a thread summary
        if (stored) stored.push(event);
        else apply([event]);
      },
      onGap: () => {
        stored = [];
      },
      onStart: () => {
        apply(stored ?? [], ids);
        stored = undefined;
        resolve();
      },
      // Losing one channel ends the subscription for all of them.
      onRevoked: async () => {
        await reload(ids).catch(console.warn);
        for (const id of ids) followed.delete(id);
        const remaining = ids.filter((id) => metadata.has(id));
        const refusedAgain = stored && remaining.length === ids.length;
        if (!refusedAgain) void follow(remaining);
        resolve();
      },
    });
  });
}

function markLoaded() {
  useStore.setState(({ byId }) => ({ joined: listJoined(byId), error: undefined }));
}

/** Reloads all known channels. It also works without the socket. Failures go to useChannels. */
export async function refreshChannels() {
  try {
    const ids = await loadJoined();
    await reload([...new Set([...ids, ...metadata.keys()])]);
    void follow(ids);
    markLoaded();
  } catch (error) {
    useStore.setState({ error });
  }
}

/** Returns the channels that the user has joined, including conversations and archived channels. */
export const joinedChannels = () => useStore.getState().joined ?? [];

/** Calls listener after any change to a channel, and returns a function that stops that. */
export const onChannels = (listener: () => void) => useStore.subscribe(listener);

/** Returns joinedChannels in the form of an SWR result. */
export function useChannels() {
  const data = useStore(useShallow(({ joined }) => joined));
  const error = useStore((store) => store.error);
  return { data, error, mutate: refreshChannels };
}

const wanted: string[] = [];

function followWanted() {
  const ids = [...new Set(wanted.splice(0))];
  void follow(ids);
  keepTrying(() => loadMemberships(ids.filter((id) => !memberships.has(id))));
}

/** Returns any channel that the user can see, after loading it if necessary. */
export function useChannel(id: string): Channel | undefined {
  useEffect(() => {
    if (id && !followed.has(id) && wanted.push(id) === 1) setTimeout(followWanted);
  }, [id]);
  return useStore(({ byId }) => byId.get(id) ?? undefined);
}

/** Reports whether useChannel has yet to find out if the channel is available. */
export const useChannelLoading = (id: string) => useStore(({ byId }) => !byId.has(id));

/** Reports whether a channel has turned out to be deleted or hidden. */
export const isUnavailable = (id: string) => useStore.getState().byId.get(id) === null;

/** Like isUnavailable, and renders again when that changes. */
export const useChannelUnavailable = (id: string) => useStore(({ byId }) => byId.get(id) === null);

function fromListed({ id, name, type, about = "", topic, role, ...listed }: ListedChannel): Channel {
  return {
    id,
    name: name || id,
    topic: topic || about,
    about,
    type: listed.private ? "private" : "open",
    layout: type,
    archived: Boolean(listed.archived),
    closed: Boolean(listed.closed),
    restricted: Boolean(listed.restricted),
    joined: Boolean(role),
    role,
    memberCount: listed.member_count,
    updatedAt: 0,
    peers: [],
    pins: [],
  };
}

const channelSource = (limit?: number): Source<Channel> => ({
  id: `channels by ${limit}`,
  load: async (query) => {
    const { channels, next } = await api("GET /api/channels", { query: { ...query, limit } });
    const items = channels.filter((listed) => !listed.private || String(listed.ttl) !== backingChannelTtl);
    return { items: items.map(fromListed), next };
  },
});

/** The channels that the user can see, without conversations. */
export const visibleChannels = channelSource();

/** Adds the loaded channels, which are more current and include conversations, and sorts all by name. */
function useWithLoaded(listed?: Channel[]) {
  const byId = useStore((store) => listed && store.byId);
  return useMemo(() => {
    if (!listed || !byId) return undefined;
    const others = listed.filter(({ id }) => !byId.get(id));
    return [...others, ...byId.values()].filter((channel) => channel !== null).sort(byName);
  }, [listed, byId]);
}

/** Returns at least the channels whose name contains a text. In a large community, that is the first page. */
export function useChannelSearch(text: string, enabled = true) {
  const { data, error, mutate } = useList(enabled && visibleChannels, text);
  return { data: useWithLoaded(data), error, mutate };
}

/** Loads every channel that the user can see. The cost grows with the community, so prefer useChannelSearch. */
export function useAllChannels(enabled = true) {
  const { data, error, mutate } = useReader(enabled && "all", (read) =>
    read(channelSource(maxPageSize), "", Number.POSITIVE_INFINITY),
  );
  return { data: useWithLoaded(data?.items), error, mutate };
}

export const hasJoined = (channel: Channel) => channel.joined;

/** Returns the role whose powers the user has. Community admins act as owners, except in conversations. */
export function useChannelRole(channel?: Channel): string | undefined {
  const moderates = isManager(useMyRole());
  return channel && moderates && channel.type !== "direct" ? "owner" : channel?.role;
}

/** Reports whether the user may change the channel and its members, and delete others' messages. */
export const useManages = (channel?: Channel) => isManager(useChannelRole(channel));

/** Returns a channel's name, or the names of the other users in a conversation. */
export function useChannelName(channel?: Channel): string {
  const peers = useProfiles(channel?.peers ?? []);
  return peers.map((peer) => peer.name).join(", ") || (channel?.name ?? "hidden channel");
}

export const channelPath = (id: string, thread?: string) => `/channels/${id}${thread ? `/${thread}` : ""}`;

/** Publishes a command that changes a channel. It returns the channel's ID once the change is loaded. */
export async function changeChannel(kind: number, ...tags: string[][]): Promise<string> {
  const response = await publish(kind, tags);
  const id = response.channel_id ?? tags.find(([name]) => name === "h")?.[1] ?? "";
  await Promise.all([reload([id]), loadMemberships([id])]);
  if (metadata.has(id)) void follow([id]);
  refreshLists();
  return id;
}

export async function ensureJoined(channel?: Channel) {
  if (channel && !channel.joined) await changeChannel(Kind.JoinRequest, ["h", channel.id]);
}

function receiveNotice(notice: Event) {
  const id = tagValue(notice, "h");
  keepTrying(() => Promise.all([followed.has(id) ? reload([id]) : follow([id]), loadMemberships([id])]));
}

async function startFollowing() {
  try {
    await follow(await loadJoined());
    markLoaded();
  } catch (error) {
    useStore.setState({ error });
    throw error;
  }
}

/** Loads the user's channels and their flags, and keeps them up to date. Call it once. */
export function syncChannels() {
  subscribeForever({
    filters: [flagsFilter(), { kinds: [Kind.MemberAdded, Kind.MemberRemoved], "#p": [me()], limit: 0 }],
    onEvent: (event) => {
      if (event.kind === Kind.ReadState) void receiveFlags(event);
      else receiveNotice(event);
    },
    onStart: () => keepTrying(startFollowing),
    onRevoked: refreshChannels, // the HTTP status tells why
  });
  useConnection.subscribe(({ status }, previous) => {
    if (status === "offline" && previous.status === "connecting") void refreshChannels();
  });
}
