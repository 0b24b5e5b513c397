import { Button, Group, Menu, Stack, Text } from "@mantine/core";
import { Ellipsis, UserPlus } from "lucide-react";
import { useState } from "react";
import { t } from "../../i18n";
import { Kind } from "../../relay/events";
import { me } from "../../relay/session";
import { publish } from "../../relay/socket";
import { type Channel, useChannel, useChannelRole } from "../../state/channels";
import { refreshLists } from "../../state/lists";
import { membersOf } from "../../state/members";
import { tellApart } from "../../state/namesakes";
import { byName, isManager, type Listed, useIsGuest, useUsers } from "../../state/people";
import { matchNames } from "../../text/match";
import { IconButton, openDialog, showError, showWarning } from "../../ui/actions";
import { NameFilter } from "../../ui/NameFilter";
import { Person } from "../../ui/people";
import { roleLabel } from "../../ui/roles";
import { ShowMore } from "../../ui/ShowMore";
import { Status } from "../../ui/states";
import { openAddPeople, setChannelRole } from "./channelDialogs";

const ranks = ["owner", "admin", "member", "bot", "guest"];

export const openChannelMembers = (id: string) =>
  openDialog(t("Channel members"), <ChannelMembers id={id} />);

/** Reports whether to offer adding someone. The relay has further rules, such as who may add an agent. */
export function useMayAddPeople(channel?: Channel): boolean {
  const role = useChannelRole(channel);
  const isGuest = useIsGuest() || role === "guest";
  if (!channel || channel.type === "direct" || channel.archived || isGuest) return false;
  return Boolean(role) || !(channel.closed || channel.announcement);
}

function ChannelMembers({ id }: { id: string }) {
  const channel = useChannel(id);
  const role = useChannelRole(channel);
  const mayAdd = useMayAddPeople(channel);
  const [filter, setFilter] = useState("");
  const { data, showMore } = useUsers(membersOf(id, { withDeactivated: true }), filter);
  if (!channel) return null;
  const seniority = ({ role = "" }: Listed) => ["admin", "owner"].indexOf(role);
  const people = tellApart(data ?? []);
  // Sorting a part of a long list would move its rows with every page.
  if (!showMore) people.sort((a, b) => seniority(b) - seniority(a) || byName(a, b));
  const matches = matchNames(people, filter);
  // An unfiltered list starts with all owners. Otherwise the relay refuses to demote the last one.
  const owners = people.filter((person) => person.role === "owner");
  const isLastOwner = (person: Listed) => !filter && owners.length === 1 && person === owners[0];
  const editable = channel.type !== "direct";
  return (
    <Stack gap="sm">
      <NameFilter value={filter} onChange={setFilter} />
      {mayAdd && (
        <Button variant="default" leftSection={<UserPlus />} onClick={() => openAddPeople(channel)}>
          {t("Add people")}
        </Button>
      )}
      <Stack component="ul" gap="xs" m={0} p={0}>
        {matches.map((person) => (
          <Group component="li" key={person.pubkey} justify="space-between" wrap="nowrap" mih={28}>
            <Person pubkey={person.pubkey} name={person.name} />
            <Group gap="xs" flex="none">
              {person.role !== "member" && editable && (
                <Status>{person.role === "guest" ? t("Read-only") : roleLabel(person.role ?? "")}</Status>
              )}
              {editable && isManager(role) && !isLastOwner(person) && (
                <MemberMenu channel={channel} person={person} isOwner={role === "owner"} />
              )}
            </Group>
          </Group>
        ))}
      </Stack>
      {data && matches.length === 0 && <Text c="dimmed">{t("No member has that name.")}</Text>}
      <ShowMore onClick={showMore} />
    </Stack>
  );
}

async function removeMember(channel: string, pubkey: string) {
  const response = await publish(Kind.RemoveUser, [
    ["h", channel],
    ["p", pubkey],
  ]);
  refreshLists();
  if (response.remaining_agents) {
    showWarning(t("This person still has agents in the channel, because someone else added them."));
  }
}

function MemberMenu({ channel, person, isOwner }: { channel: Channel; person: Listed; isOwner: boolean }) {
  const current = person.role;
  if (current === "owner" && !isOwner) return null;
  // An archived channel and a deactivated person allow only demotions.
  const highest =
    channel.archived || person.shown?.standing === "deactivated" ? ranks.indexOf(current ?? "") : 0;
  const roles = ranks
    .slice(highest)
    .filter((role) => role !== current && role !== "bot" && (isOwner || role !== "owner"));
  const labels: Record<string, string> = {
    owner: t("Make owner"),
    admin: t("Make admin"),
    member: t("Make member"),
    guest: t("Make read-only"),
  };
  return (
    <Menu width={200}>
      <Menu.Target>
        <IconButton icon={Ellipsis} label={t("Manage {name}", { name: person.name })} />
      </Menu.Target>
      <Menu.Dropdown>
        {roles.map((role) => (
          <Menu.Item key={role} onClick={() => setChannelRole(channel, person.pubkey, role).catch(showError)}>
            {labels[role]}
          </Menu.Item>
        ))}
        {person.pubkey !== me() && (
          <Menu.Item data-tone="bad" onClick={() => removeMember(channel.id, person.pubkey).catch(showError)}>
            {t("Remove from channel")}
          </Menu.Item>
        )}
      </Menu.Dropdown>
    </Menu>
  );
}
