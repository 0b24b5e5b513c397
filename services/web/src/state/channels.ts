// The channels that the user has joined, and any others that a screen has asked for. The cost of a
// reload therefore does not depend on the size of the community.

import type { Filter } from "nostr-tools/filter";
import { useEffect, useMemo } from "react";
import useSWR, { mutate } from "swr";
import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { type Event, Kind, oldestFirst, tagsNamed, tagValue, tagValues } from "../relay/events";
import { me } from "../relay/session";
import { publish, queryStored, subscribe, useConnection } from "../relay/socket";
import { flagsFilter, receiveFlags } from "./channelFlags";
import { byName, isManager, useMyRole, useProfiles } from "./people";

/** The relay accepts 128 channels in a subscription that also asks for stored events. */
const maxChannelsPerRequest = 100;
/** The relay's limit on results per filter. */
const maxResults = 1000;
const maxDirectoryPages = 10;

export interface Channel {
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
  /** Channel roles by public key. */
  members: Record<string, string>;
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
const memberLists = new Map<string, Event>();
const pinLists = new Map<string, Event>();
const latestByKind = new Map<number, Map<string, Event>>([
  [Kind.Channel, metadata],
  [Kind.ChannelMembers, memberLists],
  [Kind.ChannelPins, pinLists],
]);
const stateKinds = [...latestByKind.keys()];
/** The user's own joins and departures. A long member list shows them only after some seconds. */
const memberships = new Map<string, boolean>();
const followed = new Set<string>();

const idOf = (event: Event) => tagValue(event, "d");

/** The idle time, in seconds, that marks a private channel as the backing channel of a huddle. */
export const backingChannelTtl = "3600";

const backsHuddle = (event: Event) =>
  tagValue(event, "ttl") === backingChannelTtl && tagsNamed(event, "private").length > 0;

function parseChannel(event: Event): Channel {
  const id = idOf(event);
  const has = (name: string) => tagsNamed(event, name).length > 0;
  const visibility = has("private") ? "private" : "open";
  const list = memberLists.get(id);
  const members = Object.fromEntries(list ? tagsNamed(list, "p").map((tag) => [tag[1], tag[3]]) : []);
  const joined = memberships.get(id) ?? me() in members;
  if (joined) members[me()] ??= "member";
  else delete members[me()];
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
    joined,
    updatedAt: event.created_at,
    peers: tagValues(event, "p").filter((pubkey) => pubkey !== me()),
    members,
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
  const described = new Set(events.filter(({ kind }) => kind === Kind.Channel).map(idOf));
  for (const id of complete.filter((id) => !described.has(id))) {
    for (const map of [...latestByKind.values(), memberships]) map.delete(id);
  }
  for (const event of events) {
    const latest = latestByKind.get(event.kind);
    if (event.created_at >= (latest?.get(idOf(event))?.created_at ?? 0)) latest?.set(idOf(event), event);
  }
  const state = useStore.getState();
  const byId = new Map(state.byId);
  for (const id of new Set([...complete, ...events.map(idOf)])) {
    const event = metadata.get(id);
    const channel = event && !backsHuddle(event) ? parseChannel(event) : null;
    if (JSON.stringify(channel) !== JSON.stringify(byId.get(id))) byId.set(id, channel);
  }
  useStore.setState({ byId, joined: state.joined && listJoined(byId) });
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
      filters: [{ kinds: stateKinds, "#h": ids, limit: 0 }, ...stateFilters(ids)],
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

const ownLists = (): Filter => ({ kinds: [Kind.ChannelMembers], "#p": [me()], limit: maxResults });

/** Reloads all known channels. It also works without the socket. Failures go to useChannels. */
export async function refreshChannels() {
  try {
    const ids = (await queryStored(ownLists())).map(idOf);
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

/** Returns any channel that the user can see, after loading it if necessary. */
export function useChannel(id: string): Channel | undefined {
  useEffect(() => {
    if (id && !followed.has(id) && wanted.push(id) === 1) setTimeout(() => follow(wanted.splice(0)));
  }, [id]);
  return useStore(({ byId }) => byId.get(id) ?? undefined);
}

/** Reports whether useChannel has yet to find out if the channel is available. */
export const useChannelLoading = (id: string) => useStore(({ byId }) => !byId.has(id));

/** Reports whether a channel has turned out to be deleted or hidden. */
export const isUnavailable = (id: string) => useStore.getState().byId.get(id) === null;

const directoryKey = "all channels";

async function fetchDirectory(): Promise<Event[]> {
  const events: Event[] = [];
  let position = {};
  for (let pages = 0; pages < maxDirectoryPages; pages++) {
    const page = await queryStored({ kinds: [Kind.Channel], limit: maxResults, ...position });
    events.push(...page.sort(oldestFirst));
    if (page.length < maxResults) break;
    position = { until: page[0]?.created_at, before_id: page[0]?.id };
  }
  return events;
}

/**
 * Loads every channel that the user can see, sorted by name. Only those that useChannel has loaded
 * list their members. The cost grows with the community, so leave enabled false until it is needed.
 */
export function useAllChannels(enabled = true) {
  const { data: events, error, mutate } = useSWR(enabled && directoryKey, fetchDirectory);
  const byId = useStore((store) => enabled && store.byId);
  const data = useMemo(() => {
    if (!events || !byId) return undefined;
    const others = events.filter((event) => !byId.get(idOf(event)) && !backsHuddle(event)).map(parseChannel);
    return [...others, ...byId.values()].filter((channel) => channel !== null).sort(byName);
  }, [events, byId]);
  return { data, error, mutate };
}

export const hasJoined = (channel: Channel) => channel.joined;

/** Returns the role whose powers the user has. Community admins act as owners, except in conversations. */
export function useChannelRole(channel?: Channel): string | undefined {
  const moderates = isManager(useMyRole());
  return channel && moderates && channel.type !== "direct" ? "owner" : channel?.members[me()];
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
  if (kind === Kind.JoinChannel || kind === Kind.LeaveChannel) memberships.set(id, kind === Kind.JoinChannel);
  await reload([id]);
  if (metadata.has(id)) void follow([id]);
  else void mutate<Event[]>(directoryKey, (events) => events?.filter((event) => idOf(event) !== id));
  return id;
}

export async function ensureJoined(channel?: Channel) {
  if (channel && !channel.joined) await changeChannel(Kind.JoinChannel, ["h", channel.id]);
}

function receiveNotice(notice: Event) {
  const id = tagValue(notice, "h");
  memberships.set(id, notice.kind === Kind.AddedToChannel);
  (followed.has(id) ? reload([id]) : follow([id])).catch(console.warn);
}

/** Loads the user's channels and their flags, and keeps them up to date. Call it once. */
export function syncChannels() {
  const ids: string[] = [];
  subscribe({
    filters: [
      ownLists(),
      flagsFilter(),
      { kinds: [Kind.AddedToChannel, Kind.RemovedFromChannel], "#p": [me()], limit: 0 },
    ],
    onEvent: (event) => {
      if (event.kind === Kind.ChannelMembers) ids.push(idOf(event));
      else if (event.kind === Kind.AppData) void receiveFlags(event);
      else receiveNotice(event);
    },
    onGap: () => memberships.clear(),
    onStart: () => follow(ids.splice(0)).then(markLoaded),
    onRevoked: refreshChannels, // the HTTP status tells why
  });
  useConnection.subscribe(({ status }, previous) => {
    if (status === "offline" && previous.status === "connecting") void refreshChannels();
  });
}
