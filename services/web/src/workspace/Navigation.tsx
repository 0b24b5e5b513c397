import { Box, Group, Text, VisuallyHidden } from "@mantine/core";
import { HardDrive, Plus, ScrollText, Search, Settings, Shield, Users, Workflow } from "lucide-react";
import type { PropsWithChildren } from "react";
import { AccountMenu } from "../account/AccountMenu";
import { openEditProfile } from "../account/profile";
import { ChannelIcon } from "../chat/ChannelLabel";
import { openCreateChannel, openNewConversation } from "../chat/channelDialogs";
import { tagValues } from "../relay/events";
import { me } from "../relay/session";
import { useConnection } from "../relay/socket";
import { type Channel, channelPath, useChannelName } from "../state/channels";
import { maxUnread, useUnread } from "../state/messages";
import { isManager, useMyRole } from "../state/people";
import { IconButton } from "../ui/actions";
import { humanize } from "../ui/format";
import { NavItem } from "../ui/layout";
import { Avatar, Name } from "../ui/people";

export function Navigation({ channels }: { channels: Channel[] }) {
  const isAdmin = isManager(useMyRole());
  const item = (channel: Channel) => <ChannelItem key={channel.id} channel={channel} />;
  return (
    <>
      <NavItem to="/search" icon={<Search />} label="Search" />
      <NavItem to="/workflows" icon={<Workflow />} label="Workflows" />
      <Section title="Channels">
        <IconButton icon={Plus} label="New channel" onClick={openCreateChannel} />
      </Section>
      {channels.filter(({ type }) => type !== "direct").map(item)}
      <Section title="Direct messages">
        <IconButton icon={Plus} label="New direct message" onClick={openNewConversation} />
      </Section>
      {channels.filter(({ type }) => type === "direct").map(item)}
      {isAdmin && (
        <>
          <Section title="Admin" />
          <NavItem to="/admin/members" icon={<Users />} label="Members" />
          <NavItem to="/admin/moderation" icon={<Shield />} label="Moderation" />
          <NavItem to="/admin/audit" icon={<ScrollText />} label="Audit log" />
          <NavItem to="/admin/storage" icon={<HardDrive />} label="Storage" />
          <NavItem to="/admin/settings" icon={<Settings />} label="Settings" />
        </>
      )}
    </>
  );
}

function Section({ title, children }: PropsWithChildren<{ title: string }>) {
  return (
    <Group justify="space-between" mt="sm" pl="sm" pr={8} mih={28}>
      <Text size="xs" fw={600} c="dimmed">
        {title}
      </Text>
      {children}
    </Group>
  );
}

function ChannelItem({ channel }: { channel: Channel }) {
  const unread = useUnread(channel.id);
  const urgent = channel.type === "direct" || unread.some((event) => tagValues(event, "p").includes(me()));
  return (
    <NavItem
      to={channelPath(channel.id)}
      icon={<ChannelIcon channel={channel} />}
      label={useChannelName(channel)}
    >
      {unread.length > 0 && (
        <span className="unread" data-urgent={urgent}>
          {unread.length < maxUnread ? unread.length : `${maxUnread - 1}+`}
          <VisuallyHidden> unread</VisuallyHidden>
        </span>
      )}
    </NavItem>
  );
}

export function UserButton() {
  const { status } = useConnection();
  return (
    <AccountMenu onEditProfile={openEditProfile}>
      <Avatar pubkey={me()} size={32} presence={status === "online"} />
      <Box flex={1} miw={0}>
        <Text c="white" fw={550} truncate>
          <Name pubkey={me()} />
        </Text>
        <Text size="xs">{humanize(status)}</Text>
      </Box>
    </AccountMenu>
  );
}
