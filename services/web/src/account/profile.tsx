import { FileInput, Group, Stack, Text, Textarea, TextInput, UnstyledButton } from "@mantine/core";
import { modals } from "@mantine/modals";
import { npubEncode } from "nostr-tools/nip19";
import { navigate } from "wouter/use-hash-location";
import { upload } from "../relay/media";
import { me } from "../relay/session";
import { describeStatus, useAgentStatus, useOwner } from "../state/agents";
import { channelPath, openConversation } from "../state/channels";
import {
  currentKey,
  saveProfile,
  useCurrentStanding,
  useIsGuest,
  usePeople,
  useProfile,
  useRole,
} from "../state/people";
import { usePresence } from "../state/presence";
import { useStatus } from "../state/status";
import { ActionButton, CopyField, openDialog, openForm } from "../ui/actions";
import { describeUntil, StatusLine } from "../ui/emoji";
import { humanize } from "../ui/format";
import { Avatar, Person } from "../ui/people";
import { LostKeyButton } from "./LostKey";

export function openEditProfile() {
  const profile = usePeople.getState().profiles[me()];
  let file: File | null = null;
  openForm({
    title: "Edit profile",
    body: (
      <>
        <TextInput
          name="name"
          label="Name"
          defaultValue={profile?.shown?.name || (profile?.event && profile.name)}
          readOnly={profile?.shown?.from_provider}
          description={profile?.shown?.from_provider && "Your name comes from your company account."}
          maxLength={80}
          required
          data-autofocus
        />
        <Textarea name="about" label="About" defaultValue={profile?.about} />
        <FileInput
          label="Picture"
          placeholder="Choose an image"
          accept="image/png,image/jpeg"
          onChange={(chosen) => {
            file = chosen;
          }}
        />
      </>
    ),
    submit: "Save",
    onSubmit: async (field) => {
      const picture = file && { picture: (await upload(file)).url };
      await saveProfile({ name: field("name"), about: field("about"), ...picture });
    },
  });
}

export const openProfile = (pubkey: string) =>
  openDialog("Profile", <ProfileCard pubkey={currentKey(pubkey)} />);

function ProfileCard({ pubkey }: { pubkey: string }) {
  const { name, about, shown } = useProfile(pubkey);
  const { relayKey, retired } = usePeople();
  const owner = useOwner(pubkey);
  const role = useRole(pubkey);
  const online = usePresence(pubkey);
  const ownWords = useStatus(pubkey);
  const imported = retired[pubkey]?.imported;
  const agentStatus = useAgentStatus(pubkey);
  // An agent without presence may be hosted, and at work for other people.
  const absence = owner ? agentStatus && describeStatus(agentStatus) : "Offline";
  const presence = imported ? "Imported author" : online ? "Online" : absence;
  useCurrentStanding([pubkey]);
  const hasLeft = shown?.standing === "deactivated";
  const status = [owner && "Agent", humanize(shown?.standing ?? role ?? ""), !hasLeft && presence]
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
        <div>
          <Text size="lg" fw={650}>
            {name}
          </Text>
          <Text c="dimmed">{pubkey === relayKey ? "Posts on behalf of workflows" : status}</Text>
        </div>
      </Group>
      {shown?.borrowed && <Text data-tone="bad">Someone else in this community had this name first.</Text>}
      {ownWords && (
        <Text>
          <StatusLine status={ownWords} lookUp />{" "}
          <Text span c="dimmed">
            {describeUntil(ownWords)}
          </Text>
        </Text>
      )}
      {about && <Text>{about}</Text>}
      {owner && (
        <Group gap="xs" wrap="nowrap">
          <Text c="dimmed" flex="none">
            Owned by
          </Text>
          <UnstyledButton miw={0} onClick={() => openProfile(owner)}>
            <Person pubkey={owner} />
          </UnstyledButton>
        </Group>
      )}
      <CopyField label="Public key" value={npubEncode(pubkey)} />
      {pubkey === me() && (shown?.borrowed || (!role && !isGuest)) && <LostKeyButton />}
      {pubkey !== me() && pubkey !== relayKey && !isGuest && !imported && !hasLeft && (
        <ActionButton size="sm" variant="filled" action={showConversation}>
          Send a message
        </ActionButton>
      )}
    </Stack>
  );
}
