// Connects the ChannelState to the relay and to React.

import { useEffect, useMemo, useState } from "react";
import { useShallow } from "zustand/shallow";
import { joinNames, t } from "../i18n";
import { type Event, Kind, now } from "../relay/events";
import { api } from "../relay/http";
import type { Channel as ListedChannel } from "../relay/schema";
import { me } from "../relay/session";
import { onOnline, publish, queryStored, subscribe, subscribeForever, useConnection } from "../relay/socket";
import { systemClock } from "../relay/timers";
import { flagsFilter, receiveFlags } from "./channelFlags";
import {
  backingChannelTtl,
  type Channel,
  ChannelState,
  maxNotices,
  maxPageSize,
  withLoaded,
} from "./channelState";
import { unhideConversation } from "./hidden";
import { refreshLists, type Source, useList, useReader } from "./lists";
import { byName, isManager, markedName, useMyRole, useProfiles } from "./people";
import { restoreChannelIds, saveChannelIds } from "./savedChannels";

export { backingChannelTtl, type Channel };

/** How far before the start stored notices are read. It covers the error of the app's time. */
const noticeMarginSeconds = 30;

const state = new ChannelState({
  clock: systemClock,
  me,
  list: (query) => api("GET /api/channels", { query }),
  query: queryStored,
  subscribe,
});

const useStore = state.store;

export const { adjustMemberCount, expectMembership, loadMemberships, membershipIn, noteMessage } = state;

/** Reloads a channel that may have changed without an event. */
export const refreshChannel = (id: string) => state.refreshChannel(id);

/** Returns the channels that the user has joined, including conversations and archived channels. */
export const joinedChannels = () => useStore.getState().joined ?? [];

/** Calls listener after any change to a channel, and returns a function that stops that. */
export const onChannels = (listener: () => void) => useStore.subscribe(listener);

/** Returns joinedChannels in the form of an SWR result. */
export function useChannels() {
  const data = useStore(useShallow(({ joined }) => joined));
  const error = useStore((store) => store.error);
  return { data, error, mutate: state.refresh };
}

/** Returns any channel that the user can see, after loading it if necessary. */
export function useChannel(id: string): Channel | undefined {
  useEffect(() => {
    if (id) state.want(id);
  }, [id]);
  return useStore(({ byId }) => byId.get(id) ?? undefined);
}

/** Resolves when useChannel can return a channel at once, or the channel has turned out to be unavailable. */
export async function loadChannel(id: string) {
  if (!useStore.getState().byId.has(id)) await state.refreshChannel(id);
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
    announcement: listed.join_role === "guest",
    joined: Boolean(role),
    role,
    standsIn: listed.stands_in,
    memberCount: listed.member_count,
    hasGuests: listed.has_guests,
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

/** Applies withLoaded, and sorts by name. */
function useWithLoaded(listed?: Channel[]) {
  const byId = useStore((store) => listed && store.byId);
  return useMemo(() => listed && byId && withLoaded(listed, byId).sort(byName), [listed, byId]);
}

/** Returns at least the channels whose name matches a text. In a large community, that is the first page. */
export function useChannelSearch(text: string, enabled = true) {
  const list = useList(enabled && visibleChannels, text);
  return { ...list, data: useWithLoaded(list.data) };
}

/** Loads every channel that the user can see. The cost grows with the community, so prefer useChannelSearch. */
export function useAllChannels(enabled = true) {
  const { data, error, mutate } = useReader(enabled && "all", (read) =>
    read(channelSource(maxPageSize), "", Number.POSITIVE_INFINITY),
  );
  return { data: useWithLoaded(data?.items), error, mutate };
}

/**
 * Loads every channel once a search has missed, until enabled is false. The relay's search does not forgive
 * a missing accent or hyphen in a channel's name.
 */
export function useMissedChannels(enabled: boolean, missed: boolean) {
  const [isNeeded, setNeeded] = useState(false);
  if (isNeeded !== (enabled && (isNeeded || missed))) setNeeded(!isNeeded);
  return useAllChannels(isNeeded);
}

export const hasJoined = (channel: Channel) => channel.joined;

/** Returns the role whose powers the user has. Community admins act as owners, except in conversations. */
export function useChannelRole(channel?: Channel): string | undefined {
  const moderates = isManager(useMyRole());
  if (channel?.standsIn) return "owner";
  return channel && moderates && channel.type !== "direct" ? "owner" : channel?.role;
}

/** Reports whether the user may change the channel and its members, and delete others' messages. */
export const useManages = (channel?: Channel) => isManager(useChannelRole(channel));

/** Returns a channel's name, or those of the other users in a conversation. A single one needs a badge. */
export function useChannelName(channel?: Channel): string {
  const peers = useProfiles(channel?.peers ?? []);
  if (peers.length > 1) return joinNames(peers.map(markedName));
  return peers[0]?.name ?? channel?.name ?? t("hidden channel");
}

export const channelPath = (id: string, thread?: string) => `/channels/${id}${thread ? `/${thread}` : ""}`;

/** Publishes a command that changes a channel. It returns the channel's ID once the change is loaded. */
export async function changeChannel(kind: number, ...tags: string[][]): Promise<string> {
  const response = await publish(kind, tags);
  const id = response.channel_id ?? tags.find(([name]) => name === "h")?.[1] ?? "";
  await state.refreshChannel(id);
  refreshLists();
  return id;
}

/** Returns the other users in a conversation that is loaded. */
export const peersIn = (id: string) => useStore.getState().byId.get(id)?.peers ?? [];

/** Returns the ID of the user's conversation with some people, after creating it if necessary. */
export async function openConversation(pubkeys: string[]): Promise<string> {
  const wanted = new Set(pubkeys.filter((pubkey) => pubkey !== me()));
  const matches = ({ type, archived, peers }: Channel) =>
    type === "direct" && !archived && peers.length === wanted.size && peers.every((key) => wanted.has(key));
  const tags = pubkeys.map((pubkey) => ["p", pubkey]);
  const known = joinedChannels().find(matches);
  if (known) unhideConversation(known).catch(console.warn);
  return known?.id ?? changeChannel(Kind.OpenConversation, ...tags);
}

export async function ensureJoined(channel?: Channel) {
  if (channel && !channel.joined) await changeChannel(Kind.JoinRequest, ["h", channel.id]);
}

/**
 * Loads the user's channels and their flags, and keeps them up to date. Call it once. It returns the IDs of
 * the channels that the user had joined at their last visit, whose requests need not wait for the list.
 */
export function syncChannels(): string[] {
  const notices = { kinds: [Kind.MemberAdded, Kind.MemberRemoved], "#p": [me()] };
  let stored: Event[] | undefined = [];
  subscribeForever({
    filters: [flagsFilter(), { ...notices, limit: 0 }],
    initial: [{ ...notices, since: now() - noticeMarginSeconds, limit: maxNotices }],
    onEvent: (event) => {
      if (event.kind === Kind.ReadState) void receiveFlags(event);
      else if (stored) stored.push(event);
      else state.receiveNotice(event);
    },
    onGap: () => {
      stored = [];
    },
    onStart: () => {
      state.start(stored ?? []);
      stored = undefined;
    },
    onRevoked: state.refresh, // the HTTP status tells why
  });
  // The list is requested no earlier than the login, because HTTP reads would bypass the login queue.
  const stop = onOnline(() => {
    stop();
    if (stored) state.preload();
  });
  useConnection.subscribe(({ status }, previous) => {
    if (status === "offline" && previous.status === "connecting") void state.refresh();
  });
  const saved = restoreChannelIds();
  void state.follow(saved);
  useStore.subscribe(({ joined }) => joined && saveChannelIds(joined.map(({ id }) => id)));
  return saved;
}
