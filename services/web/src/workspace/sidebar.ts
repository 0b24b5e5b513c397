import { useRoute } from "wouter";
import { create } from "zustand";
import { persist } from "zustand/middleware";
import { now } from "../relay/events";
import { stars } from "../state/channelFlags";
import { type Channel, useChannel, useChannels } from "../state/channels";
import { byName, useProfiles } from "../state/people";

const maxConversations = 15;

/** When each conversation was last open or unread in this browser, in Unix seconds. */
const useActivity = create(persist<Record<string, number>>(() => ({}), { name: "conversations" }));

/** Whether each section is collapsed in this browser, by its title. */
export const useCollapsed = create(persist<Record<string, boolean>>(() => ({}), { name: "collapsed" }));

/** The channel that was open last in this browser. */
export const useLastChannel = create(persist(() => ({ id: "" }), { name: "last-channel" }));

/** Whether the owner has finished or skipped the setup screen in this browser. */
export const useSetup = create(persist(() => ({ done: false }), { name: "setup" }));

/** Makes a conversation the most recent one. */
export const noteActivity = (id: string) => useActivity.setState({ [id]: now() });

/** Returns the ID of the channel on screen, or "". */
export const useCurrentChannelId = () => useRoute("/channels/:id/*?")[1]?.id ?? "";

/** Returns the sidebar's sections. The open channel is listed even if it is not joined or is archived. */
export function useSidebar() {
  const joined = useChannels().data ?? [];
  const current = useChannel(useCurrentChannelId());
  stars.useChanges();
  const activity = useActivity();
  const listed = joined.filter(({ id, archived }) => !archived && id !== current?.id).concat(current ?? []);
  const starred = listed.filter(({ id }) => stars.get(id));
  const rest = listed.filter(({ id }) => !stars.get(id));
  const lastUsed = ({ id, updatedAt }: Channel) => Math.max(activity[id] ?? 0, updatedAt);
  const conversations = rest
    .filter(({ type }) => type === "direct")
    .sort((a, b) => lastUsed(b) - lastUsed(a));
  const recent = conversations.slice(0, maxConversations);

  // Sorting by name keeps an item from moving under the pointer when it is opened.
  const peers = useProfiles([...starred, ...recent].flatMap((channel) => channel.peers));
  const label = (channel: Channel) => peers.find(({ pubkey }) => pubkey === channel.peers[0]) ?? channel;
  const sorted = (channels: Channel[]) =>
    channels.toSorted((a, b) => byName(label(a), label(b)) || a.id.localeCompare(b.id));
  return {
    starred: sorted(starred),
    channels: sorted(rest.filter(({ type }) => type !== "direct")),
    recent: sorted(recent),
    /** Conversations that appear only while they are unread. */
    older: conversations.slice(maxConversations),
  };
}
