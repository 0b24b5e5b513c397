import useSWR, { mutate } from "swr";
import { type Event, Kind, tagsNamed, tagValue, tagValues } from "../relay/events";
import { me } from "../relay/session";
import { onOnline, publish, queryStored, subscribe } from "../relay/socket";
import { useProfiles } from "./people";

/** The relay does not announce new open channels, so the list is polled. */
export const channelPollMs = 30_000;

export interface Channel {
  id: string;
  name: string;
  topic: string;
  type: "open" | "private" | "direct";
  archived: boolean;
  /** The other users in a direct conversation. */
  peers: string[];
  /** Channel roles by public key. */
  members: Record<string, string>;
}

function parseChannel(metadata: Event, members?: Event): Channel {
  const has = (name: string) => tagsNamed(metadata, name).length > 0;
  const visibility = has("private") ? "private" : "open";
  return {
    id: tagValue(metadata, "d"),
    name: tagValue(metadata, "name") || tagValue(metadata, "d"),
    topic: tagValue(metadata, "topic") || tagValue(metadata, "about"),
    type: has("p") ? "direct" : visibility,
    archived: has("archived"),
    peers: tagValues(metadata, "p").filter((pubkey) => pubkey !== me()),
    members: Object.fromEntries(members ? tagsNamed(members, "p").map((tag) => [tag[1], tag[3]]) : []),
  };
}

async function fetchChannels(): Promise<Channel[]> {
  const events = await queryStored(
    { kinds: [Kind.Channel], limit: 1000 },
    { kinds: [Kind.ChannelMembers], "#p": [me()], limit: 1000 },
  );
  const ofKind = (kind: number) => events.filter((event) => event.kind === kind);
  const members = new Map(ofKind(Kind.ChannelMembers).map((event) => [tagValue(event, "d"), event]));
  return ofKind(Kind.Channel)
    .map((event) => parseChannel(event, members.get(tagValue(event, "d"))))
    .sort((a, b) => a.name.localeCompare(b.name) || a.id.localeCompare(b.id));
}

/** Loads the channels that the user can read. Only joined channels list their members. */
export const useChannels = (refreshInterval = 0) =>
  useSWR("channels", fetchChannels, { refreshInterval, revalidateIfStale: false });

export const useChannel = (id: string) => useChannels().data?.find((channel) => channel.id === id);

export const refreshChannels = () => mutate("channels");

export const hasJoined = (channel: Channel) => me() in channel.members;

/** Returns a channel's name, or the names of the other users in a conversation. */
export function useChannelName(channel?: Channel): string {
  const peers = useProfiles(channel?.peers ?? []);
  return peers.map((peer) => peer.name).join(", ") || (channel?.name ?? "hidden channel");
}

export const channelPath = (id: string, thread?: string) => `/channels/${id}${thread ? `/${thread}` : ""}`;

/** Publishes a command that changes channels. It returns the ID of the channel created, if any. */
export async function changeChannel(kind: number, ...tags: string[][]): Promise<string> {
  const response = await publish(kind, tags);
  await refreshChannels();
  return response.channel_id ?? "";
}

export async function ensureJoined(channel?: Channel) {
  if (channel && !hasJoined(channel)) await changeChannel(Kind.JoinChannel, ["h", channel.id]);
}

/** Reloads the channel list when the user is added to or removed from a channel. */
export function syncChannels() {
  onOnline(refreshChannels);
  subscribe({
    filters: [{ kinds: [Kind.AddedToChannel, Kind.RemovedFromChannel], "#p": [me()], limit: 0 }],
    onEvent: refreshChannels,
  });
}
