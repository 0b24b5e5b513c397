import "./workspace.css";
import { Box, Group, Text, UnstyledButton, VisuallyHidden } from "@mantine/core";
import { BellOff, ChevronDown, Compass, Pencil, Plus } from "lucide-react";
import {
  createContext,
  type KeyboardEvent,
  type PropsWithChildren,
  type ReactNode,
  use,
  useEffect,
} from "react";
import { AccountMenu } from "../account/AccountMenu";
import { openEditProfile } from "../account/profile";
import { ChannelIcon } from "../chat/ChannelLabel";
import { openCreateChannel, openNewConversation } from "../chat/channelDialogs";
import { useHasDraft } from "../chat/useDraft";
import { me } from "../relay/session";
import { useConnection } from "../relay/socket";
import { useAttentionCount } from "../state/attention";
import { type Channel, channelPath, useChannelName } from "../state/channels";
import { useMuted } from "../state/mute";
import { useIsGuest } from "../state/people";
import { useUnread } from "../state/unread";
import { IconButton } from "../ui/actions";
import { StatusMark } from "../ui/emoji";
import { formatCount, humanize } from "../ui/format";
import { NavBadge, NavItem, useCloseDrawer } from "../ui/layout";
import { Avatar, Name, StandingBadge } from "../ui/people";
import { NavList } from "./NavList";
import { noteActivity, useCollapsed, useCurrentChannelId, useSidebar } from "./sidebar";

export function Navigation() {
  const isGuest = useIsGuest();
  const { starred, channels, recent, older } = useSidebar();
  const closeDrawer = useCloseDrawer();
  const fromDrawer = (open: () => void) => () => {
    closeDrawer();
    open();
  };
  return (
    <NavList>
      {starred.length > 0 && (
        <Section title="Starred">
          <ChannelList channels={starred} />
        </Section>
      )}
      <Section
        title="Channels"
        action={
          !isGuest && <IconButton icon={Plus} label="New channel" onClick={fromDrawer(openCreateChannel)} />
        }
      >
        <ChannelList channels={channels} />
        {!isGuest && <NavItem to="/browse" icon={<Compass />} label="Browse channels" quiet />}
      </Section>
      <Section
        title="Direct messages"
        action={
          !isGuest && (
            <IconButton icon={Plus} label="New direct message" onClick={fromDrawer(openNewConversation)} />
          )
        }
      >
        <ChannelList channels={recent} whileUnread={older} />
      </Section>
    </NavList>
  );
}

/** A collapsed section lists only the open channel, and those that need attention. */
const Collapsed = createContext(false);

function Section({ title, action, children }: PropsWithChildren<{ title: string; action?: ReactNode }>) {
  const collapsed = useCollapsed((sections) => Boolean(sections[title]));
  return (
    <section className="nav-section" aria-label={`${title} section`} data-collapsed={collapsed}>
      <Group justify="space-between" pr={4} mih={28} wrap="nowrap">
        <UnstyledButton
          className="nav-heading"
          aria-expanded={!collapsed}
          onClick={() => useCollapsed.setState({ [title]: !collapsed })}
        >
          <ChevronDown />
          {title}
        </UnstyledButton>
        {action}
      </Group>
      <Collapsed value={collapsed}>{children}</Collapsed>
    </section>
  );
}

function moveFocus(event: KeyboardEvent<HTMLElement>) {
  const links = [...event.currentTarget.querySelectorAll("a")];
  const at = links.indexOf(event.target as HTMLAnchorElement);
  const next = { ArrowUp: at - 1, ArrowDown: at + 1, Home: 0, End: -1 }[event.key];
  if (next === undefined || event.altKey) return;
  event.preventDefault();
  links.at(next % links.length)?.focus();
}

/** A list that is one tab stop. The arrow keys move within it. */
function ChannelList({ channels, whileUnread = [] }: { channels: Channel[]; whileUnread?: Channel[] }) {
  const currentId = useCurrentChannelId();
  const collapsed = use(Collapsed);
  const tabStop = channels.find(({ id }) => id === currentId) ?? channels[0];
  return (
    <ul className="nav-section" onKeyDown={moveFocus}>
      {[...channels, ...whileUnread].map((channel, index) => (
        <ChannelItem
          key={channel.id}
          channel={channel}
          current={channel.id === currentId}
          tabStop={collapsed || channel === tabStop}
          optional={index >= channels.length}
        />
      ))}
    </ul>
  );
}

interface ItemProps {
  channel: Channel;
  current: boolean;
  tabStop: boolean;
  /** Shows the item only while it is unread or current. */
  optional: boolean;
}

function ChannelItem({ channel, current, tabStop, optional }: ItemProps) {
  const counts = useUnread(channel.id);
  const muted = useMuted(channel.id);
  const attention = useAttentionCount(channel.id);
  const hasDraft = useHasDraft(channel.id);
  const unread = muted ? attention : counts.unread;
  const isDirect = channel.type === "direct";
  const active = current || unread > 0;
  const shown = use(Collapsed) ? current || attention > 0 : active || !optional;
  const name = useChannelName(shown ? channel : undefined);
  useEffect(() => {
    if (isDirect && active) noteActivity(channel.id);
  }, [isDirect, active, channel.id]);
  if (!shown) return null;
  return (
    <li>
      <NavItem
        to={channelPath(channel.id)}
        icon={<ChannelIcon channel={channel} />}
        label={name}
        tabIndex={tabStop ? 0 : -1}
        quiet={muted}
      >
        {channel.peers.length === 1 && <StatusMark pubkey={channel.peers[0] ?? ""} />}
        {channel.peers.length === 1 && <StandingBadge pubkey={channel.peers[0] ?? ""} />}
        {hasDraft && !current && <Pencil role="img" aria-label="Draft" />}
        {muted && <BellOff role="img" aria-label="Muted" />}
        {!channel.joined && (
          <Text span size="xs" fs="italic">
            not joined
          </Text>
        )}
        {channel.joined && unread > 0 && (
          <VisuallyHidden className="unread">{formatCount(unread)} unread</VisuallyHidden>
        )}
        {channel.joined && <NavBadge count={attention} label="for you" />}
      </NavItem>
    </li>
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
      <StatusMark pubkey={me()} />
    </AccountMenu>
  );
}
