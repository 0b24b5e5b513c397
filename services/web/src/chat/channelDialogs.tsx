import { Button, Checkbox, Group, Stack, TextInput } from "@mantine/core";
import { UserMinus } from "lucide-react";
import { navigate } from "wouter/use-hash-location";
import { Kind } from "../relay/events";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { type Channel, changeChannel, channelPath, refreshChannels, useChannel } from "../state/channels";
import { isManager } from "../state/people";
import { IconButton, openDialog, openForm, showError, showWarning } from "../ui/actions";
import { humanize } from "../ui/format";
import { PeopleField, Person, peopleTags } from "../ui/people";
import { Status } from "../ui/states";

export function openCreateChannel() {
  openForm({
    title: "New channel",
    body: (
      <>
        <TextInput name="name" label="Name" placeholder="general" maxLength={80} required data-autofocus />
        <TextInput name="about" label="Description" placeholder="What is it for?" />
        <Checkbox name="private" label="Private" description="Only people who are added can see it." />
      </>
    ),
    submit: "Create channel",
    onSubmit: async (field) => {
      const visibility = field("private") ? "private" : "public";
      const id = await changeChannel(
        Kind.CreateChannel,
        ["name", field("name")],
        ["about", field("about")],
        [visibility],
      );
      navigate(channelPath(id));
    },
  });
}

export function openNewConversation() {
  openForm({
    title: "New direct message",
    body: <PeopleField />,
    submit: "Start",
    onSubmit: async (field) =>
      navigate(channelPath(await changeChannel(Kind.OpenConversation, ...peopleTags(field("people"))))),
  });
}

export function openEditChannel(channel: Channel) {
  openForm({
    title: "Edit channel",
    body: (
      <>
        {isManager(channel.members[me()]) && (
          <TextInput name="name" label="Name" defaultValue={channel.name} required />
        )}
        <TextInput name="topic" label="Topic" defaultValue={channel.topic} data-autofocus />
      </>
    ),
    submit: "Save",
    onSubmit: (field) => {
      const rename = field("name") ? [["name", field("name")]] : [];
      return changeChannel(Kind.EditChannel, ["h", channel.id], ["topic", field("topic")], ...rename);
    },
  });
}

export function confirmLeave(channel: Channel) {
  openForm({
    title: `Leave #${channel.name}?`,
    body: channel.type === "open" ? "You can still read it." : "To return, a member must add you again.",
    submit: "Leave channel",
    destructive: true,
    onSubmit: () => changeChannel(Kind.LeaveChannel, ["h", channel.id]),
  });
}

function openAddPeople(channel: Channel) {
  openForm({
    title: `Add people to #${channel.name}`,
    body: <PeopleField exclude={Object.keys(channel.members)} />,
    submit: "Add",
    onSubmit: (field) =>
      Promise.all(
        peopleTags(field("people")).map((tag) => changeChannel(Kind.AddToChannel, ["h", channel.id], tag)),
      ),
  });
}

export const openChannelMembers = (id: string) => openDialog("Channel members", <ChannelMembers id={id} />);

async function removeMember(channel: string, pubkey: string) {
  const response = await publish(Kind.RemoveFromChannel, [
    ["h", channel],
    ["p", pubkey],
  ]);
  await refreshChannels();
  if (response.remaining_agents) {
    showWarning("This person still has agents in the channel, because someone else added them.");
  }
}

function ChannelMembers({ id }: { id: string }) {
  const channel = useChannel(id);
  if (!channel) return null;
  const remove = (pubkey: string) => removeMember(id, pubkey).catch(showError);
  return (
    <Stack gap="sm">
      {Object.entries(channel.members).map(([pubkey, role]) => (
        <Group key={pubkey} justify="space-between" wrap="nowrap">
          <Person pubkey={pubkey} />
          <Group gap="xs" flex="none">
            {role !== "member" && <Status>{humanize(role)}</Status>}
            {isManager(channel.members[me()]) && pubkey !== me() && (
              <IconButton icon={UserMinus} label="Remove from channel" onClick={() => remove(pubkey)} />
            )}
          </Group>
        </Group>
      ))}
      <Button variant="default" mt="xs" onClick={() => openAddPeople(channel)}>
        Add people
      </Button>
    </Stack>
  );
}
