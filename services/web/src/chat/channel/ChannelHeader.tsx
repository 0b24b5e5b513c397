import { ActionIcon, Button, Group } from "@mantine/core";
import { NotebookText, Pin, Star, Users } from "lucide-react";
import { useEffect } from "react";
import { navigate } from "wouter/use-hash-location";
import { HuddleButton } from "../../huddle";
import { t } from "../../i18n";
import { stars } from "../../state/channelFlags";
import { type Channel, ensureJoined, useChannelName } from "../../state/channels";
import { followNewcomers } from "../../state/members";
import { useProfiles } from "../../state/people";
import { useStatus } from "../../state/status";
import { ActionButton, IconButton, quietButton, showError } from "../../ui/actions";
import { ChannelIcon } from "../../ui/ChannelLabel";
import { describeStatus } from "../../ui/emoji";
import { Header } from "../../ui/layout";
import { StandingBadge } from "../../ui/people";
import { Status } from "../../ui/states";
import { openChannelMembers } from "../members/ChannelMembers";
import { ChannelMenu } from "./ChannelMenu";
import { openPins } from "./PinnedList";

/** The name, topic and controls above a channel's content. */
export function ChannelHeader({ channel }: { channel: Channel }) {
  const status = useStatus(channel.peers.length === 1 ? (channel.peers[0] ?? "") : "");
  return (
    <Header
      title={useChannelName(channel)}
      icon={<ChannelIcon channel={channel} />}
      subtitle={status?.text ? describeStatus(status) : channel.topic}
      actions={<ChannelActions channel={channel} />}
    />
  );
}

function ChannelActions({ channel }: { channel: Channel }) {
  useEffect(() => followNewcomers(channel.id, channel.type === "open"), [channel.id, channel.type]);
  const peers = useProfiles(channel.peers);
  const isAlone = peers.length > 0 && peers.every(({ shown }) => shown?.standing === "deactivated");
  const count = channel.memberCount;
  return (
    <>
      {channel.archived && <Status tone="warn">{t("Archived")}</Status>}
      {channel.announcement && <Status>{t("Announcements")}</Status>}
      {channel.peers.length === 1 ? (
        <StandingBadge pubkey={channel.peers[0] ?? ""} />
      ) : (
        channel.hasGuests && <Status tone="warn">{t("Guests")}</Status>
      )}
      {!channel.joined && !channel.archived && !channel.closed && (
        <ActionButton variant="filled" action={() => ensureJoined(channel)}>
          {t("Join channel")}
        </ActionButton>
      )}
      {!isAlone && <HuddleButton channel={channel} />}
      {channel.peers.length !== 1 && (
        <Button
          {...quietButton}
          visibleFrom="sm"
          leftSection={<Users />}
          aria-label={t("{count, plural, one {# member} other {# members}}", { count })}
          onClick={() => openChannelMembers(channel.id)}
        >
          {count}
        </Button>
      )}
      {channel.pins.length > 0 && (
        <Button
          {...quietButton}
          visibleFrom="sm"
          leftSection={<Pin />}
          aria-label={t("{count, plural, one {# pinned message} other {# pinned messages}}", {
            count: channel.pins.length,
          })}
          onClick={() => openPins(channel.id)}
        >
          {channel.pins.length}
        </Button>
      )}
      <Group visibleFrom="sm">
        <IconButton
          icon={NotebookText}
          label={t("Canvas")}
          onClick={() => navigate(`/canvas/${channel.id}`)}
        />
      </Group>
      {channel.joined && <StarButton id={channel.id} />}
      <ChannelMenu channel={channel} />
    </>
  );
}

function StarButton({ id }: { id: string }) {
  const starred = stars.use(id);
  return (
    <ActionIcon
      aria-label={t("Star channel")}
      title={t("Star channel")}
      aria-pressed={starred}
      c={starred ? "var(--warn)" : "dimmed"}
      visibleFrom="sm"
      onClick={() => stars.set(id, !starred).catch(showError)}
    >
      <Star fill={starred ? "var(--accent)" : "none"} />
    </ActionIcon>
  );
}
