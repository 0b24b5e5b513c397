import { Menu } from "@mantine/core";
import {
  Archive,
  ArchiveRestore,
  Bell,
  BellOff,
  BellRing,
  DoorOpen,
  EllipsisVertical,
  Eye,
  EyeOff,
  NotebookText,
  Paperclip,
  Pencil,
  Pin,
  Search,
  Star,
  StarOff,
  Trash2,
  Users,
  UsersRound,
  Webhook,
} from "lucide-react";
import { useRoute } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { t, tContext } from "../../i18n";
import { openChannelLevel } from "../../notifications/channelLevel";
import { script } from "../../relay/scripts";
import { stars } from "../../state/channelFlags";
import { type Channel, channelPath, useChannelRole } from "../../state/channels";
import { hideConversation, unhideConversation, useHidden } from "../../state/hidden";
import { hasOtherOwner, useMembers } from "../../state/members";
import { setLevel, unmutedLevel, useMuted } from "../../state/mute";
import { isManager, useIsGuest } from "../../state/people";
import { IconButton, openDialog, showError, showSuccess } from "../../ui/actions";
import { openChannelMembers } from "../members/ChannelMembers";
import {
  confirmArchive,
  confirmDeleteChannel,
  confirmLeave,
  openEditChannel,
  searchIn,
  setArchived,
} from "../members/channelDialogs";
import { openPins } from "./PinnedList";

const loadGroups = script(() => import("../members/ChannelGroups"), "ChannelGroups");
const loadWebhooks = script(() => import("./Webhooks"), "Webhooks");

const openGroups = (channel: Channel) =>
  loadGroups().then(
    ({ ChannelGroups }) => openDialog(t("Linked groups"), <ChannelGroups channel={channel} />),
    showError,
  );

const openWebhooks = (channel: Channel) =>
  loadWebhooks().then(
    ({ Webhooks }) => openDialog(t("Incoming webhooks"), <Webhooks channel={channel} />),
    showError,
  );

function HideItem({ channel }: { channel: Channel }) {
  const isHidden = useHidden((ids) => ids.includes(channel.id));
  const [isOpen] = useRoute(`${channelPath(channel.id)}/*?`);
  const hide = async () => {
    await hideConversation(channel);
    showSuccess(t("The conversation is hidden. The sidebar still lists it while it has unread messages."));
    if (isOpen) navigate("/inbox");
  };
  return (
    <Menu.Item
      leftSection={isHidden ? <Eye /> : <EyeOff />}
      onClick={() => (isHidden ? unhideConversation(channel) : hide()).catch(showError)}
    >
      {isHidden ? t("Show in the sidebar") : t("Hide conversation")}
    </Menu.Item>
  );
}

/** The menu items for a member's own settings of a channel. */
export function PersonalItems({ channel }: { channel: Channel }) {
  const starred = stars.use(channel.id);
  const muted = useMuted(channel.id);
  return (
    <>
      <Menu.Item
        leftSection={starred ? <StarOff /> : <Star />}
        onClick={() => stars.set(channel.id, !starred).catch(showError)}
      >
        {starred ? t("Remove star") : tContext("verb", "Star")}
      </Menu.Item>
      <Menu.Item
        leftSection={muted ? <Bell /> : <BellOff />}
        onClick={() => setLevel(channel.id, muted ? unmutedLevel(channel.id) : "none").catch(showError)}
      >
        {muted ? t("Unmute") : t("Mute")}
      </Menu.Item>
      <Menu.Item leftSection={<BellRing />} onClick={() => openChannelLevel(channel)}>
        {t("Notification level")}
      </Menu.Item>
      {channel.type === "direct" && <HideItem channel={channel} />}
    </>
  );
}

/** Everything that the user may do with a channel. On phones, it replaces the header's other buttons. */
export function ChannelMenu({ channel }: { channel: Channel }) {
  const role = useChannelRole(channel);
  const manages = isManager(role);
  // A webhook depends on its creator's stored role, so standing in for an owner is not enough.
  const seesWebhooks = isManager(useChannelRole({ ...channel, standsIn: false }));
  const isGuest = useIsGuest();
  // The last owner cannot leave, and an archived channel cannot be handed over.
  const members = useMembers(channel.archived && channel.role === "owner" && channel.id).data;
  const isLastOwner = channel.role === "owner" && !hasOtherOwner(members ?? []);
  const editable = channel.type !== "direct" && !channel.archived;
  return (
    <Menu width={220}>
      <Menu.Target>
        <IconButton icon={EllipsisVertical} label={t("Channel menu")} />
      </Menu.Target>
      <Menu.Dropdown>
        {channel.joined && <PersonalItems channel={channel} />}
        <Menu.Item leftSection={<Users />} onClick={() => openChannelMembers(channel.id)}>
          {t("Members")}
        </Menu.Item>
        <Menu.Item leftSection={<Search />} onClick={() => searchIn(channel)}>
          {t("Search here")}
        </Menu.Item>
        <Menu.Item leftSection={<Paperclip />} onClick={() => searchIn(channel, "has:file ")}>
          {t("Files")}
        </Menu.Item>
        <Menu.Item leftSection={<Pin />} onClick={() => openPins(channel.id)}>
          {t("Pinned messages")}
        </Menu.Item>
        <Menu.Item leftSection={<NotebookText />} onClick={() => navigate(`/canvas/${channel.id}`)}>
          {t("Canvas")}
        </Menu.Item>
        {editable && role && role !== "guest" && (
          <Menu.Item leftSection={<Pencil />} onClick={() => openEditChannel(channel, manages)}>
            {t("Edit channel")}
          </Menu.Item>
        )}
        {channel.type !== "direct" && manages && !isGuest && (
          <Menu.Item leftSection={<UsersRound />} onClick={() => openGroups(channel)}>
            {t("Linked groups")}
          </Menu.Item>
        )}
        {channel.type !== "direct" && seesWebhooks && (
          <Menu.Item leftSection={<Webhook />} onClick={() => openWebhooks(channel)}>
            {t("Incoming webhooks")}
          </Menu.Item>
        )}
        {channel.type !== "direct" && channel.joined && !(channel.archived && isLastOwner) && (
          <Menu.Item leftSection={<DoorOpen />} onClick={() => confirmLeave(channel).catch(showError)}>
            {t("Leave channel")}
          </Menu.Item>
        )}
        {editable && manages && (
          <Menu.Item leftSection={<Archive />} onClick={() => confirmArchive(channel)}>
            {t("Archive channel")}
          </Menu.Item>
        )}
        {channel.archived && manages && (
          <Menu.Item
            leftSection={<ArchiveRestore />}
            onClick={() => setArchived(channel, false).catch(showError)}
          >
            {t("Unarchive channel")}
          </Menu.Item>
        )}
        {channel.type !== "direct" && role === "owner" && (
          <Menu.Item leftSection={<Trash2 />} data-tone="bad" onClick={() => confirmDeleteChannel(channel)}>
            {t("Delete channel")}
          </Menu.Item>
        )}
      </Menu.Dropdown>
    </Menu>
  );
}
