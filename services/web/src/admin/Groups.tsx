import { Button, Divider, Group, Menu, Stack, Text, TextInput, UnstyledButton } from "@mantine/core";
import { Ellipsis, Plus, UsersRound, X } from "lucide-react";
import { useState } from "react";
import useSWR from "swr";
import { t, tContext } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { GroupUpdate } from "../relay/schema";
import { loadGroups, type UserGroup } from "../state/groups";
import { tellApart } from "../state/namesakes";
import { byName, communityMembers, useMyRole, useProfiles } from "../state/people";
import { matchNames } from "../text/match";
import { type Fields, Form, IconButton, openDialog, openForm, showError } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { formatNumber } from "../ui/format";
import { Page } from "../ui/layout";
import { NameFilter } from "../ui/NameFilter";
import { Outdated } from "../ui/Outdated";
import { PeopleField } from "../ui/PersonSelect";
import { Person, peopleTags } from "../ui/people";
import { Async, Empty, Status } from "../ui/states";
import { openProvisioning } from "./Provisioning";

const maxRows = 50;

const sources = () => ({ manual: t("Admins"), claim: t("Sign-in provider"), scim: "SCIM" });

const refresh = () => reload("GET /api/groups");

const updateGroup = (handle: string, body: GroupUpdate) =>
  api("POST /api/groups/{handle}", { path: { handle }, body }).finally(() =>
    reload("GET /api/groups", "GET /api/groups/{handle}"),
  );

export function Groups() {
  const result = useSWR(["GET /api/groups"], loadGroups);
  const isOwner = useMyRole() === "owner";
  const actions = (
    <>
      {isOwner && (
        <Button size="xs" variant="default" onClick={openProvisioning}>
          SCIM
        </Button>
      )}
      <Button size="xs" leftSection={<Plus />} onClick={() => openCreate(isOwner)}>
        {t("New group")}
      </Button>
    </>
  );
  return (
    <Page
      title={t("Groups")}
      subtitle={
        result.data && t("{count, plural, one {# group} other {# groups}}", { count: result.data.length })
      }
      actions={actions}
    >
      <Outdated result={result} />
      <Async result={result}>
        {(groups) =>
          groups.length === 0 ? (
            <Empty icon={UsersRound} title={t("No groups yet")}>
              {t("People can mention a group, add it to their channels and ask it for approvals.")}
            </Empty>
          ) : (
            <GroupTable groups={groups} isOwner={isOwner} />
          )
        }
      </Async>
    </Page>
  );
}

const GroupTable = ({ groups, isOwner }: { groups: UserGroup[]; isOwner: boolean }) => (
  <DataTable
    rows={groups}
    rowKey={({ handle }) => handle}
    columns={{
      [t("Group")]: (group) => (
        <UnstyledButton display="block" onClick={() => openMembers(group)}>
          <Text fw={550}>@{group.handle}</Text>
          {group.name !== group.handle && (
            <Text size="xs" c="dimmed">
              <bdi>{group.name}</bdi>
            </Text>
          )}
        </UnstyledButton>
      ),
      [t("Members")]: ({ member_count }) => formatNumber(member_count),
      [t("Managed by")]: ({ source }) => <Status>{sources()[source]}</Status>,
    }}
    actions={(group) => (
      <Menu width={170}>
        <Menu.Target>
          <IconButton icon={Ellipsis} label={t("Manage @{handle}", { handle: group.handle })} />
        </Menu.Target>
        <Menu.Dropdown>
          <Menu.Item onClick={() => openMembers(group)}>{t("Members")}</Menu.Item>
          {group.source !== "scim" && <Menu.Item onClick={() => openRename(group)}>{t("Rename")}</Menu.Item>}
          <Menu.Item onClick={() => openSlackId(group)}>{t("Slack ID")}</Menu.Item>
          {(isOwner || group.source === "manual") && (
            <Menu.Item data-tone="bad" onClick={() => confirmDelete(group)}>
              {t("Delete")}
            </Menu.Item>
          )}
        </Menu.Dropdown>
      </Menu>
    )}
  />
);

function openCreate(isOwner: boolean) {
  openForm({
    title: t("New group"),
    body: (
      <>
        <TextInput
          name="handle"
          label={t("Handle")}
          description={t("People type it after @. It cannot be changed later.")}
          placeholder="design"
          maxLength={48}
          required
          data-autofocus
        />
        <TextInput name="name" label={tContext("of a thing", "Name")} placeholder={t("Product design")} />
        {isOwner && (
          <TextInput
            name="claim"
            label={t("Group at the sign-in provider")}
            description={t("Takes the members from the provider. Leave it empty to add them by hand.")}
          />
        )}
      </>
    ),
    submit: t("Create group"),
    onSubmit: (field) => {
      const handle = field("handle").replace(/^@/, "").toLowerCase();
      return api("POST /api/groups", {
        body: { handle, name: field("name"), claim: field("claim") },
      }).finally(refresh);
    },
  });
}

function openRename({ handle, name }: UserGroup) {
  openForm({
    title: t("Rename @{handle}", { handle }),
    body: (
      <TextInput
        name="name"
        label={tContext("of a thing", "Name")}
        defaultValue={name}
        required
        data-autofocus
      />
    ),
    submit: t("Rename"),
    onSubmit: (field) => updateGroup(handle, { name: field("name") }),
  });
}

function openSlackId({ handle, slack_id }: UserGroup) {
  openForm({
    title: `@${handle}`,
    body: (
      <TextInput
        name="id"
        label={t("Slack ID")}
        description={t("Bots and webhooks can mention the group by the ID that it had in Slack.")}
        placeholder="S0614TZR7"
        pattern="S[A-Z0-9]{1,31}"
        defaultValue={slack_id}
        data-autofocus
      />
    ),
    submit: t("Save"),
    onSubmit: (field) => updateGroup(handle, { slack_id: field("id") }),
  });
}

function confirmDelete({ handle }: UserGroup) {
  openForm({
    title: t("Delete @{handle}?", { handle }),
    body: t("Its members will leave the channels that they are in only through this group."),
    submit: t("Delete group"),
    destructive: true,
    onSubmit: () => api("DELETE /api/groups/{handle}", { path: { handle } }).finally(refresh),
  });
}

const openMembers = (group: UserGroup) =>
  openDialog(t("Members of @{handle}", { handle: group.handle }), <Members group={group} />);

function Members({ group }: { group: UserGroup }) {
  const result = useApi("GET /api/groups/{handle}", { path: { handle: group.handle } });
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>{({ members }) => <MemberList group={group} members={members} />}</Async>
    </>
  );
}

function MemberList({ group, members }: { group: UserGroup; members: string[] }) {
  const [filter, setFilter] = useState("");
  const people = matchNames(tellApart(useProfiles(members)).sort(byName), filter);
  const update = (body: GroupUpdate) => updateGroup(group.handle, body);
  const [additions, setAdditions] = useState(0);
  const add = async (field: Fields) => {
    await update({ add: peopleTags(field("people")).map(([, key = ""]) => key) });
    setAdditions(additions + 1); // empties the picker
  };
  const editable = group.source === "manual";
  return (
    <Stack gap="sm">
      {editable ? (
        <Form key={additions} submit={t("Add to group")} onSubmit={add}>
          <PeopleField source={communityMembers} exclude={members} />
          <Text size="xs" c="dimmed">
            {t("They join the group's channels, and private channels are told who added them.")}
          </Text>
        </Form>
      ) : (
        <Text c="dimmed">
          {group.claim
            ? t(
                "The identity provider decides the members, through its group {group}. A person is listed after their first sign-in.",
                { group: group.claim },
              )
            : t("The identity provider decides the members. A person is listed after their first sign-in.")}
        </Text>
      )}
      <Divider label={t("{count, plural, one {# member} other {# members}}", { count: members.length })} />
      {members.length > maxRows && <NameFilter value={filter} onChange={setFilter} />}
      <Stack component="ul" gap="xs" m={0} p={0}>
        {people.slice(0, maxRows).map(({ pubkey, name }) => (
          <Group key={pubkey} component="li" justify="space-between" wrap="nowrap">
            <Person pubkey={pubkey} name={name} />
            {editable && (
              <IconButton
                icon={X}
                label={t("Remove {name}", { name })}
                onClick={() => update({ remove: [pubkey] }).catch(showError)}
              />
            )}
          </Group>
        ))}
      </Stack>
    </Stack>
  );
}
