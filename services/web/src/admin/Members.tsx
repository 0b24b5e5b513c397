import {
  Button,
  Group,
  Menu,
  NativeSelect,
  SegmentedControl,
  Text,
  TextInput,
  UnstyledButton,
} from "@mantine/core";
import { Ellipsis, SearchX, UserPlus } from "lucide-react";
import { useState } from "react";
import { openProfile } from "../account/profile";
import { t, tContext, tRich } from "../i18n";
import { Kind, now } from "../relay/events";
import { useApi } from "../relay/http";
import { publish } from "../relay/socket";
import { useOwner } from "../state/agents";
import { useCommunity } from "../state/community";
import { useList } from "../state/lists";
import { tellApart } from "../state/namesakes";
import {
  byName,
  communityMembers,
  everybody,
  isManager,
  type Profile,
  useMyRole,
  usePeople,
  useProfile,
  useUsers,
} from "../state/people";
import { matchNames } from "../text/match";
import { IconButton, openForm, showError, showSuccess } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { Page } from "../ui/layout";
import { NameFilter } from "../ui/NameFilter";
import { Name, Person } from "../ui/people";
import { roleLabel } from "../ui/roles";
import { ShowMore } from "../ui/ShowMore";
import { Async, Empty, Status } from "../ui/states";
import { Approvals } from "./Approvals";
import { describeBan } from "./ban";
import { Deactivated } from "./Deactivated";
import { durations } from "./durations";
import { ImportedAuthors } from "./ImportedAuthors";
import { Invites, openInvite } from "./Invites";
import { openOffboard } from "./offboard";
import { openReplaceKey, openTakeOver } from "./transfer";

export function Members() {
  const count = useList(communityMembers).total;
  const [tab, setTab] = useState("people");
  const invite = (
    <Button size="xs" leftSection={<UserPlus />} onClick={openInvite}>
      {t("Invite people")}
    </Button>
  );
  return (
    <Page
      title={t("Members")}
      subtitle={count ? t("{count, plural, one {# member} other {# members}}", { count }) : undefined}
      actions={invite}
    >
      <Group>
        <SegmentedControl
          aria-label={tContext("noun", "View")}
          data={[
            { value: "people", label: t("People") },
            { value: "deactivated", label: t("Deactivated") },
            { value: "invites", label: t("Open invites") },
            { value: "imported", label: t("Imported authors") },
            { value: "approvals", label: t("Approvals") },
          ]}
          style={{ flexWrap: "wrap" }}
          value={tab}
          onChange={setTab}
        />
      </Group>
      {tab === "people" && <MemberTable />}
      {tab === "deactivated" && <Deactivated />}
      {tab === "invites" && <Invites />}
      {tab === "imported" && <ImportedAuthors />}
      {tab === "approvals" && <Approvals />}
    </Page>
  );
}

function MemberTable() {
  const roles = usePeople((people) => people.roles);
  const [filter, setFilter] = useState("");
  const members = useUsers(communityMembers, filter);
  // Agents and the visitors of an open community follow the last member.
  const others = useUsers(members.data !== undefined && !members.showMore && everybody, filter);
  const showMore = members.showMore ?? others.showMore;
  const listed = new Map([...(members.data ?? []), ...(others.data ?? [])].map((one) => [one.pubkey, one]));
  const all = tellApart([...listed.values()]);
  const people = matchNames(showMore ? all : all.sort(byName), filter);
  return (
    <>
      <NameFilter value={filter} onChange={setFilter} />
      {people.length === 0 ? (
        <Async result={members}>{() => <Empty icon={SearchX} title={t("No matching names")} />}</Async>
      ) : (
        <DataTable
          rows={people}
          rowKey={({ pubkey }) => pubkey}
          columns={{
            [t("Name")]: ({ pubkey, name, named }) => (
              <UnstyledButton display="block" w="100%" onClick={() => openProfile(pubkey)}>
                <Person pubkey={pubkey} name={name} />
                {!named && <MissingProfile role={roles[pubkey]} />}
              </UnstyledButton>
            ),
            [t("Role")]: ({ pubkey }) => <Role pubkey={pubkey} role={roles[pubkey]} />,
          }}
          actions={(person) => <MemberMenu person={person} />}
        />
      )}
      <ShowMore onClick={showMore} />
    </>
  );
}

function Role({ pubkey, role }: { pubkey: string; role?: string }) {
  const owner = useOwner(pubkey);
  if (useProfile(pubkey).shown?.bot) return <Status>{roleLabel("bot")}</Status>;
  if (owner && !role)
    return <Status tone="info">{tRich("Agent of {owner}", { owner: <Name pubkey={owner} /> })}</Status>;
  return (
    <Status tone={isManager(role) ? "warn" : "neutral"}>{role ? roleLabel(role) : t("Not a member")}</Status>
  );
}

/** Explains a key without a profile, such as the operator key that owns the all-in-one's community. */
function MissingProfile({ role }: { role?: string }) {
  return (
    <Text size="xs" c="dimmed" pl={34} style={{ whiteSpace: "normal" }}>
      {role === "owner"
        ? t("Has no profile. This is usually the key of the server's operator.")
        : t("Has not set a name yet. On a new server, this can be the key of its command line.")}
    </Text>
  );
}

function MemberMenu({ person }: { person: Profile }) {
  const role = usePeople((people) => people.roles[person.pubkey]);
  const isOwner = useMyRole() === "owner";
  const allowsTakeover = useApi("GET /api/settings").data?.allow_takeover;
  const isClosed = useCommunity().data?.limitation?.restricted_writes;
  if (role === "owner" || (role === "admin" && !isOwner)) return null;
  const isBot = person.shown?.bot; // it has no role, and its access cannot move to another key
  const assignable = isOwner ? ["admin", "member", "guest"] : ["member", "guest"];
  const assignLabels: Record<string, string> = {
    admin: t("Make admin"),
    member: t("Make member"),
    guest: t("Make guest"),
  };
  const assign = (nextRole: string) =>
    publish(role ? Kind.RelayChangeRole : Kind.RelayAddMember, [
      ["p", person.pubkey],
      ["role", nextRole],
    ]).catch(showError);
  return (
    <Menu width={170}>
      <Menu.Target>
        <IconButton icon={Ellipsis} label={t("Manage {name}", { name: person.name })} />
      </Menu.Target>
      <Menu.Dropdown>
        {assignable
          .filter((nextRole) => nextRole !== role && !isBot)
          .map((nextRole) => (
            <Menu.Item key={nextRole} onClick={() => assign(nextRole)}>
              {assignLabels[nextRole]}
            </Menu.Item>
          ))}
        <Menu.Item onClick={() => openTimeout(person)}>{t("Time out")}</Menu.Item>
        <Menu.Item onClick={() => confirmWeekBan(person)}>{t("Ban for a week")}</Menu.Item>
        {!isBot && <Menu.Item onClick={() => openReplaceKey(person)}>{t("Replace key")}</Menu.Item>}
        {allowsTakeover && !isBot && (
          <Menu.Item onClick={() => openTakeOver(person)}>{t("Take over")}</Menu.Item>
        )}
        {role && !isClosed && <Menu.Item onClick={() => confirmRemove(person)}>{t("Remove")}</Menu.Item>}
        {!isClosed && (
          <Menu.Item data-tone="bad" onClick={() => confirmBan(person)}>
            {t("Ban")}
          </Menu.Item>
        )}
        <Menu.Item data-tone="bad" onClick={() => openOffboard(person.pubkey, person.name)}>
          {t("Offboard")}
        </Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}

function openTimeout({ name, pubkey }: Profile) {
  openForm({
    title: t("Time out {name}?", { name }),
    body: (
      <>
        {t("They will be able to read, but not to post.")}
        <NativeSelect name="seconds" label={t("Duration")} data={durations()} />
        <TextInput name="reason" label={t("Reason")} />
      </>
    ),
    submit: t("Time out"),
    onSubmit: async (field) => {
      const expiration = String(now() + Number(field("seconds")));
      await publish(Kind.Timeout, [
        ["p", pubkey],
        ["expiration", expiration],
        ["reason", field("reason")],
      ]);
      showSuccess(t("{name} was timed out.", { name }));
    },
  });
}

function confirmRemove({ name, pubkey }: Profile) {
  openForm({
    title: t("Remove {name}?", { name }),
    body: t("They will leave all of their channels, but can join again. To keep them out, offboard them."),
    submit: t("Remove"),
    destructive: true,
    onSubmit: () => publish(Kind.RelayRemoveMember, [["p", pubkey]]),
  });
}

const weekSeconds = 7 * 24 * 60 * 60;

/** Unlike an endless ban, this needs no recent sign-in, so it works while the identity provider is down. */
function confirmWeekBan({ name, pubkey }: Profile) {
  openForm({
    title: t("Ban {name} for a week?", { name }),
    body: (
      <>
        {t(
          "They will be signed out everywhere. Their tokens, agents, webhooks, workflows and invites stop until the ban ends. They keep their role and channels.",
        )}
        <TextInput name="reason" label={t("Reason")} data-autofocus />
      </>
    ),
    submit: t("Ban for a week"),
    destructive: true,
    onSubmit: async (field) => {
      await publish(Kind.Ban, [
        ["p", pubkey],
        ["expiration", String(now() + weekSeconds)],
        ["reason", field("reason")],
      ]);
      showSuccess(t("{name} was banned for a week.", { name }));
    },
  });
}

function confirmBan({ name, pubkey }: Profile) {
  openForm({
    title: t("Ban {name}?", { name }),
    body: (
      <>
        {describeBan()}
        <TextInput name="reason" label={t("Reason")} data-autofocus />
      </>
    ),
    submit: t("Ban"),
    destructive: true,
    onSubmit: async (field) => {
      await publish(Kind.Ban, [
        ["p", pubkey],
        ["reason", field("reason")],
      ]);
      showSuccess(t("{name} was banned.", { name }));
    },
  });
}
