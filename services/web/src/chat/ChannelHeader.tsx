import { Button } from "@mantine/core";
import { LogOut, Pencil, Users } from "lucide-react";
import { type Channel, ensureJoined, hasJoined, useChannelName } from "../state/channels";
import { ActionButton, IconButton } from "../ui/actions";
import { plural } from "../ui/format";
import { Header } from "../ui/layout";
import { ChannelIcon } from "./ChannelLabel";
import { confirmLeave, openChannelMembers, openEditChannel } from "./channelDialogs";

/** The name, topic and controls above a channel's content. */
export function ChannelHeader({ channel }: { channel: Channel }) {
  return (
    <Header
      title={useChannelName(channel)}
      icon={<ChannelIcon channel={channel} />}
      subtitle={channel.topic}
      actions={<ChannelActions channel={channel} />}
    />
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
