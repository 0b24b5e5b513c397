import { Button, Menu, NativeSelect, Text, TextInput, UnstyledButton } from "@mantine/core";
import { Ellipsis, Search, SearchX, UserPlus } from "lucide-react";
import { useState } from "react";
import { openProfile } from "../account/profile";
import { Kind, now } from "../relay/events";
import { api } from "../relay/http";
import { publish } from "../relay/socket";
import { isManager, type Profile, useDirectory, useMyRole, usePeople } from "../state/people";
import { CopyField, IconButton, openDialog, openForm, showError, showSuccess } from "../ui/actions";
import { formatDateTime, humanize, plural } from "../ui/format";
import { DataTable, Page } from "../ui/layout";
import { Person } from "../ui/people";
import { Empty, Status } from "../ui/states";

const maxRows = 100;

const durations = [
  { value: "3600", label: "1 hour" },
  { value: "86400", label: "1 day" },
  { value: "604800", label: "7 days" },
  { value: "2592000", label: "30 days" },
];

const inviteRoles = [
  { value: "member", label: "Member" },
  { value: "guest", label: "Guest, who sees only the channels they are added to" },
];

export function Members() {
  const roles = usePeople((people) => people.roles);
  const [filter, setFilter] = useState("");
  const people = useDirectory().filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  const invite = (
    <Button size="xs" leftSection={<UserPlus />} onClick={openInvite}>
      Invite people
    </Button>
  );
  return (
    <Page title="Members" subtitle={plural(Object.keys(roles).length, "member")} actions={invite}>
      <TextInput
        aria-label="Filter by name"
        placeholder="Filter by name"
        leftSection={<Search />}
        value={filter}
        onChange={(event) => setFilter(event.target.value)}
      />
      {people.length === 0 ? (
        <Empty icon={SearchX} title="No matching names" />
      ) : (
        <DataTable
          rows={people.slice(0, maxRows)}
          rowKey={({ pubkey }) => pubkey}
          columns={{
            Name: ({ pubkey }) => (
              <UnstyledButton display="block" onClick={() => openProfile(pubkey)}>
                <Person pubkey={pubkey} />
              </UnstyledButton>
            ),
            Role: ({ pubkey }) => (
              <Status tone={isManager(roles[pubkey]) ? "warn" : "neutral"}>
                {humanize(roles[pubkey] ?? "not a member")}
              </Status>
            ),
            Actions: (person) => <MemberMenu person={person} />,
          }}
        />
      )}
      {people.length > maxRows && (
        <Text c="dimmed">Filter by name to find the other {people.length - maxRows}.</Text>
      )}
    </Page>
  );
}

function MemberMenu({ person }: { person: Profile }) {
  const role = usePeople((people) => people.roles[person.pubkey]);
  const isOwner = useMyRole() === "owner";
  if (role === "owner" || (role === "admin" && !isOwner)) return null;
  const assignable = isOwner ? ["admin", "member", "guest"] : ["member", "guest"];
  const assign = (nextRole: string) =>
    publish(role ? Kind.ChangeRole : Kind.AddMember, [
      ["p", person.pubkey],
      ["role", nextRole],
    ]).catch(showError);
  return (
    <Menu width={170}>
      <Menu.Target>
        <IconButton icon={Ellipsis} label={`Manage ${person.name}`} />
      </Menu.Target>
      <Menu.Dropdown>
        {assignable
          .filter((nextRole) => nextRole !== role)
          .map((nextRole) => (
            <Menu.Item key={nextRole} onClick={() => assign(nextRole)}>
              Make {nextRole}
            </Menu.Item>
          ))}
        <Menu.Item onClick={() => openTimeout(person)}>Time out</Menu.Item>
        {role && <Menu.Item onClick={() => confirmRemove(person)}>Remove</Menu.Item>}
        <Menu.Item data-tone="bad" onClick={() => confirmBan(person)}>
          Ban
        </Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}

function openTimeout({ name, pubkey }: Profile) {
  openForm({
    title: `Time out ${name}?`,
    body: (
      <>
        They will be able to read, but not to post.
        <NativeSelect name="seconds" label="Duration" data={durations} />
        <TextInput name="reason" label="Reason" />
      </>
    ),
    submit: "Time out",
    onSubmit: async (field) => {
      const expiration = String(now() + Number(field("seconds")));
      await publish(Kind.Timeout, [
        ["p", pubkey],
        ["expiration", expiration],
        ["reason", field("reason")],
      ]);
      showSuccess(`${name} was timed out.`);
    },
  });
}

function confirmRemove({ name, pubkey }: Profile) {
  openForm({
    title: `Remove ${name}?`,
    body: "They will leave all of their channels, but can join again with an invite.",
    submit: "Remove",
    destructive: true,
    onSubmit: () => publish(Kind.RemoveMember, [["p", pubkey]]),
  });
}

function confirmBan({ name, pubkey }: Profile) {
  openForm({
    title: `Ban ${name}?`,
    body: (
      <>
        They and their agents will lose access immediately.
        <TextInput name="reason" label="Reason" data-autofocus />
      </>
    ),
    submit: "Ban",
    destructive: true,
    onSubmit: async (field) => {
      await publish(Kind.Ban, [
        ["p", pubkey],
        ["reason", field("reason")],
      ]);
      showSuccess(`${name} was banned.`);
    },
  });
}

function openInvite() {
  openForm({
    title: "Invite people",
    body: (
      <>
        <NativeSelect name="role" label="Role" data={inviteRoles} />
        <NativeSelect name="seconds" label="Expires after" data={durations} defaultValue="604800" />
        <TextInput name="uses" type="number" min={1} label="Maximum uses" placeholder="No limit" />
      </>
    ),
    submit: "Create link",
    onSubmit: async (field) => {
      const options = {
        role: field("role"),
        ttl_secs: Number(field("seconds")),
        max_uses: Number(field("uses")) || undefined,
      };
      const invite = await api<{ url: string; expires_at: number }>("POST", "api/invites", options);
      openDialog(
        "Share this link",
        <>
          <CopyField label="Invite link" value={invite.url} />
          <Text c="dimmed" mt="sm">
            It is shown only once and expires {formatDateTime(invite.expires_at)}.
          </Text>
        </>,
      );
    },
  });
}
