import { Button, Group, Menu, Stack, Text } from "@mantine/core";
import { Ellipsis, UserPlus } from "lucide-react";
import { useState } from "react";
import { Kind } from "../relay/events";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { type Channel, useChannel, useChannelRole } from "../state/channels";
import { tellApart } from "../state/namesakes";
import { byName, isManager, type Profile, useIsGuest, useProfiles } from "../state/people";
import { IconButton, openDialog, showError, showWarning } from "../ui/actions";
import { formatNumber, humanize } from "../ui/format";
import { matchNames } from "../ui/match";
import { NameFilter } from "../ui/NameFilter";
import { Person } from "../ui/people";
import { Status } from "../ui/states";
import { openAddPeople, setChannelRole } from "./channelDialogs";

const maxRows = 50;
const ranks = ["owner", "admin", "member", "bot", "guest"];

export const openChannelMembers = (id: string) => openDialog("Channel members", <ChannelMembers id={id} />);

function ChannelMembers({ id }: { id: string }) {
  const channel = useChannel(id);
  const role = useChannelRole(channel);
  const isGuest = useIsGuest() || role === "guest";
  const [filter, setFilter] = useState("");
  const people = useProfiles(Object.keys(channel?.members ?? {}));
  if (!channel) return null;
  const seniority = ({ pubkey }: Profile) => ["admin", "owner"].indexOf(channel.members[pubkey] ?? "");
  const matches = matchNames(
    tellApart(people).sort((a, b) => seniority(b) - seniority(a) || byName(a, b)),
    filter,
  );
  const editable = channel.type !== "direct";
  return (
    <Stack gap="sm">
      <NameFilter value={filter} onChange={setFilter} />
      {editable && !channel.archived && !isGuest && (role || !channel.closed) && (
        <Button variant="default" leftSection={<UserPlus />} onClick={() => openAddPeople(channel)}>
          Add people
        </Button>
      )}
      <Stack component="ul" gap="xs" m={0} p={0}>
        {matches.slice(0, maxRows).map((person) => (
          <Group component="li" key={person.pubkey} justify="space-between" wrap="nowrap" mih={28}>
            <Person pubkey={person.pubkey} name={person.name} />
            <Group gap="xs" flex="none">
              {channel.members[person.pubkey] !== "member" && editable && (
                <Status>{humanize(channel.members[person.pubkey] ?? "")}</Status>
              )}
              {editable && isManager(role) && (
                <MemberMenu channel={channel} person={person} isOwner={role === "owner"} />
              )}
            </Group>
          </Group>
        ))}
      </Stack>
      {matches.length === 0 && <Text c="dimmed">No member has that name.</Text>}
      {matches.length > maxRows && (
        <Text c="dimmed">Filter by name to find the other {formatNumber(matches.length - maxRows)}.</Text>
      )}
    </Stack>
  );
}

async function removeMember(channel: string, pubkey: string) {
  const response = await publish(Kind.RemoveFromChannel, [
    ["h", channel],
    ["p", pubkey],
  ]);
  if (response.remaining_agents) {
    showWarning("This person still has agents in the channel, because someone else added them.");
  }
}

function MemberMenu({ channel, person, isOwner }: { channel: Channel; person: Profile; isOwner: boolean }) {
  const current = channel.members[person.pubkey];
  const owners = Object.values(channel.members).filter((role) => role === "owner").length;
  if (current === "owner" && (!isOwner || owners === 1)) return null;
  // An archived channel allows only demotions.
  const highest = channel.archived ? ranks.indexOf(current ?? "") : 0;
  const roles = ranks
    .slice(highest)
    .filter((role) => role !== current && role !== "bot" && (isOwner || role !== "owner"));
  return (
    <Menu width={200}>
      <Menu.Target>
        <IconButton icon={Ellipsis} label={`Manage ${person.name}`} />
      </Menu.Target>
      <Menu.Dropdown>
        {roles.map((role) => (
          <Menu.Item key={role} onClick={() => setChannelRole(channel, person.pubkey, role).catch(showError)}>
            Make {role}
          </Menu.Item>
        ))}
        {person.pubkey !== me() && (
          <Menu.Item data-tone="bad" onClick={() => removeMember(channel.id, person.pubkey).catch(showError)}>
            Remove from channel
          </Menu.Item>
        )}
      </Menu.Dropdown>
    </Menu>
  );
}
