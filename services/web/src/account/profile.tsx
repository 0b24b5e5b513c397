import { Button, Group, Menu, Stack, Text, UnstyledButton } from "@mantine/core";
import { useForceUpdate, useInterval } from "@mantine/hooks";
import { Clock, Ellipsis } from "lucide-react";
import { npubEncode } from "nostr-tools/nip19";
import { useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { t } from "../i18n";
import { now } from "../relay/events";
import { me } from "../relay/session";
import { describeStatus, useAgentStatus, useOwner } from "../state/agents";
import { channelPath, openConversation } from "../state/channels";
import { currentKey, useCurrentStanding, useIsGuest, usePeople, useProfile, useRole } from "../state/people";
import { usePresence } from "../state/presence";
import { useStatus } from "../state/status";
import { ActionButton, CopyField, IconButton, openDialog } from "../ui/actions";
import { describeUntil, StatusLine } from "../ui/emoji";
import { modals } from "../ui/modals";
import { Avatar, Person } from "../ui/people";
import { roleLabel } from "../ui/roles";
import { openEditProfile } from "./editProfile";
import { LostKeyButton } from "./LostKey";
import { timeIn } from "./localTime";

export const openProfile = (pubkey: string) =>
  openDialog(t("Profile"), <ProfileCard key={pubkey} pubkey={currentKey(pubkey)} />);

const clockTickMs = 5000;

function LocalTime({ zone }: { zone?: string }) {
  useInterval(useForceUpdate(), clockTickMs, { autoInvoke: true });
  const time = timeIn(zone, now());
  if (!time) return null;
  return (
    <Group gap={6} c="dimmed" wrap="nowrap">
      <Clock />
      <Text>{t("Local time: {time}", { time })}</Text>
    </Group>
  );
}

function ProfileCard({ pubkey }: { pubkey: string }) {
  const { name, about, shown, timeZone } = useProfile(pubkey);
  const [showsKey, setShowsKey] = useState(false);
  const { relayKey, retired } = usePeople();
  const owner = useOwner(pubkey);
  const role = useRole(pubkey);
  const online = usePresence(pubkey);
  const ownWords = useStatus(pubkey);
  const imported = retired[pubkey]?.imported;
  const agentStatus = useAgentStatus(pubkey);
  // An agent without presence may be hosted, and at work for other people.
  const absence = owner ? agentStatus && describeStatus(agentStatus) : t("Offline");
  const presence = imported ? t("Imported author") : online ? t("Online") : absence;
  useCurrentStanding([pubkey]);
  const hasLeft = shown?.standing === "deactivated";
  const status = [owner && t("Agent"), roleLabel(shown?.standing ?? role ?? ""), !hasLeft && presence]
    .filter(Boolean)
    .join(" · ");
  const isGuest = useIsGuest();
  const showConversation = async () => {
    navigate(channelPath(await openConversation([pubkey])));
    modals.closeAll();
  };
  return (
    <Stack>
      <Group wrap="nowrap">
        <Avatar pubkey={pubkey} size={64} />
        <Stack gap={0} flex={1} miw={0}>
          <Text size="lg" fw={650}>
            <bdi>{name}</bdi>
          </Text>
          <Text c="dimmed">{pubkey === relayKey ? t("Posts on behalf of workflows") : status}</Text>
        </Stack>
        <Menu width={200}>
          <Menu.Target>
            <IconButton icon={Ellipsis} label={t("Profile menu")} />
          </Menu.Target>
          <Menu.Dropdown>
            <Menu.Item onClick={() => setShowsKey(!showsKey)}>
              {showsKey ? t("Hide public key") : t("Show public key")}
            </Menu.Item>
          </Menu.Dropdown>
        </Menu>
      </Group>
      {shown?.borrowed && (
        <Text data-tone="bad">{t("Someone else in this community had this name first.")}</Text>
      )}
      {ownWords && (
        <Text>
          <StatusLine status={ownWords} lookUp />{" "}
          <Text span c="dimmed">
            {describeUntil(ownWords)}
          </Text>
        </Text>
      )}
      {about && <Text dir="auto">{about}</Text>}
      {!hasLeft && <LocalTime zone={timeZone} />}
      {owner && (
        <Group gap="xs" wrap="nowrap">
          <Text c="dimmed" flex="none">
            {t("Owned by")}
          </Text>
          <UnstyledButton miw={0} onClick={() => openProfile(owner)}>
            <Person pubkey={owner} />
          </UnstyledButton>
        </Group>
      )}
      {showsKey && <CopyField label={t("Public key")} value={npubEncode(pubkey)} />}
      {pubkey === me() && (
        <Button variant="default" onClick={openEditProfile}>
          {t("Edit profile")}
        </Button>
      )}
      {pubkey === me() && (shown?.borrowed || (!role && !isGuest)) && <LostKeyButton />}
      {pubkey !== me() && pubkey !== relayKey && !isGuest && !imported && !hasLeft && (
        <ActionButton size="sm" variant="filled" action={showConversation}>
          {t("Send a message")}
        </ActionButton>
      )}
    </Stack>
  );
}
