import "./chat.css";
import { Button, Text } from "@mantine/core";
import { useDocumentVisibility } from "@mantine/hooks";
import { Lock, LogOut, Pencil, Users, X } from "lucide-react";
import { useEffect } from "react";
import { navigate } from "wouter/use-hash-location";
import {
  type Channel,
  channelPath,
  ensureJoined,
  hasJoined,
  useChannel,
  useChannelName,
} from "../state/channels";
import { markRead, useFeed, watch } from "../state/messages";
import { ActionButton, IconButton } from "../ui/actions";
import { plural } from "../ui/format";
import { Header } from "../ui/layout";
import { Empty } from "../ui/states";
import { ChannelIcon, ChannelLabel } from "./ChannelLabel";
import { Composer } from "./Composer";
import { confirmLeave, openChannelMembers, openEditChannel } from "./channelDialogs";
import { MessageList } from "./MessageList";

/** A channel, with one of its threads beside it if thread is set. */
export function ChannelView({ id, thread }: { id: string; thread?: string }) {
  const channel = useChannel(id);
  const name = useChannelName(channel);
  const visible = useDocumentVisibility() === "visible";
  const newest = useFeed(id, (feed) => feed.timeline.rows.at(-1)?.created_at);
  useEffect(() => channel && watch(channel.id), [channel]);
  useEffect(() => {
    if (visible && newest) markRead(id, newest);
  }, [id, newest, visible]);

  if (!channel) {
    return (
      <>
        <Header title="Channel" />
        <Empty icon={Lock} title="This channel is not available">
          It is private, or it has been deleted.
        </Empty>
      </>
    );
  }
  return (
    <div className="channel">
      <section className="pane" aria-label="Channel">
        <Header
          title={name}
          icon={<ChannelIcon channel={channel} />}
          subtitle={channel.topic}
          actions={<ChannelActions channel={channel} />}
        />
        <MessageList channel={channel} />
        <Composer channel={channel} />
      </section>
      {thread && (
        <section key={thread} className="pane thread" aria-label="Thread">
          <header className="pane-header">
            <h2>Thread</h2>
            <Text c="dimmed" flex={1} truncate>
              <ChannelLabel id={id} />
            </Text>
            <IconButton icon={X} label="Close thread" onClick={() => navigate(channelPath(id))} />
          </header>
          <MessageList channel={channel} thread={thread} />
          <Composer channel={channel} thread={thread} />
        </section>
      )}
    </div>
  );
}

function ChannelActions({ channel }: { channel: Channel }) {
  if (channel.type === "direct" || channel.archived) return null;
  if (!hasJoined(channel))
    return <ActionButton action={() => ensureJoined(channel)}>Join channel</ActionButton>;
  const count = Object.keys(channel.members).length;
  return (
    <>
      <Button
        size="xs"
        variant="default"
        leftSection={<Users />}
        aria-label={plural(count, "member")}
        onClick={() => openChannelMembers(channel.id)}
      >
        {count}
      </Button>
      <IconButton icon={Pencil} label="Edit channel" onClick={() => openEditChannel(channel)} />
      <IconButton icon={LogOut} label="Leave channel" onClick={() => confirmLeave(channel)} />
    </>
  );
}
