import { Button, MultiSelect, NativeSelect, Text, TextInput } from "@mantine/core";
import { MailOpen } from "lucide-react";
import { useState } from "react";
import { t, tRich } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { Invite } from "../relay/schema";
import { useChannels } from "../state/channels";
import { isManager } from "../state/people";
import { CopyField, openDialog, openForm } from "../ui/actions";
import { ChannelLabel } from "../ui/ChannelLabel";
import { DataTable } from "../ui/DataTable";
import { formatDateTime } from "../ui/format";
import { Outdated } from "../ui/Outdated";
import { Person } from "../ui/people";
import { roleLabel } from "../ui/roles";
import { Series } from "../ui/Series";
import { Async, Empty } from "../ui/states";
import { durations } from "./durations";

const refresh = () => reload("GET /api/invites");

const inviteRoles = () => [
  { value: "member", label: t("Member") },
  { value: "guest", label: t("Guest, who sees only the channels they are added to") },
];

/** The invite links that still work. */
export function Invites() {
  const result = useApi("GET /api/invites");
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>
        {({ invites }) =>
          invites.length === 0 ? (
            <Empty icon={MailOpen} title={t("No open invites")}>
              {t("A link is listed here until it expires, is used up or is revoked.")}
            </Empty>
          ) : (
            <DataTable
              rows={invites}
              rowKey={({ id }) => id}
              columns={{
                [t("Created by")]: ({ created_by }) => <Person pubkey={created_by} />,
                [t("Role")]: (invite) => <Grant {...invite} />,
                [t("Uses")]: ({ uses, max_uses }) =>
                  max_uses
                    ? t("{uses, number} of {limit, number}", { uses, limit: max_uses })
                    : t("{uses, number} of unlimited", { uses }),
                [t("Expires")]: ({ expires_at }) => formatDateTime(expires_at),
              }}
              actions={(invite) => (
                <Button size="xs" variant="default" onClick={() => confirmRevoke(invite)}>
                  {t("Revoke")}
                </Button>
              )}
            />
          )
        }
      </Async>
    </>
  );
}

function Grant({ role, channels = [] }: Invite) {
  if (channels.length === 0) return <span>{roleLabel(role)}</span>;
  const list = (
    <Series>
      {channels.map((id) => (
        <ChannelLabel key={id} id={id} />
      ))}
    </Series>
  );
  return <span>{tRich("{role} in {channels}", { role: roleLabel(role), channels: list })}</span>;
}

function confirmRevoke({ id }: Invite) {
  openForm({
    title: t("Revoke this invite?"),
    body: t("The link will stop working. People who have already joined with it remain members."),
    submit: t("Revoke invite"),
    destructive: true,
    onSubmit: () => api("DELETE /api/invites/{id}", { path: { id } }).finally(refresh),
  });
}

/** The relay's limits on an invite. */
const maxUses = 10_000;
const maxChannels = 10;

function RoleFields() {
  const [role, setRole] = useState("member");
  const managed = (useChannels().data ?? []).filter(
    (channel) => isManager(channel.role) && channel.type !== "direct" && !channel.archived,
  );
  return (
    <>
      <NativeSelect
        name="role"
        label={t("Role")}
        data={inviteRoles()}
        onChange={({ target }) => setRole(target.value)}
      />
      {role === "guest" && (
        <MultiSelect
          name="channels"
          label={t("Channels")}
          description={t(
            "A newcomer with the link joins these, and reads their history. Add an earlier guest in the channel itself. You must be its owner or admin.",
          )}
          placeholder={t("Search by name")}
          data={managed.map(({ id, name }) => ({ value: id, label: `#${name}` }))}
          maxValues={maxChannels}
          maxDropdownHeight={120} // leaves the submit button uncovered
          searchable
          hidePickedOptions
        />
      )}
    </>
  );
}

export function openInvite() {
  openForm({
    title: t("Invite people"),
    body: (
      <>
        <RoleFields />
        <NativeSelect name="seconds" label={t("Expires after")} data={durations()} defaultValue="604800" />
        <TextInput
          name="uses"
          type="number"
          min={1}
          max={maxUses}
          label={t("Maximum uses")}
          placeholder={t("No limit")}
        />
      </>
    ),
    submit: t("Create link"),
    onSubmit: async (field) => {
      const invite = await api("POST /api/invites", {
        body: {
          role: field("role"),
          channels: field("channels").split(",").filter(Boolean),
          ttl_secs: Number(field("seconds")),
          max_uses: Number(field("uses")) || undefined,
        },
      }).finally(() => void refresh());
      openDialog(
        t("Share this link"),
        <>
          <CopyField label={t("Invite link")} value={invite.url} once />
          <Text c="dimmed" mt="sm">
            {t("It is shown only once and expires {time}.", { time: formatDateTime(invite.expires_at) })}
          </Text>
          {field("channels") && (
            <Text c="dimmed" mt="sm">
              {t(
                "The link stops adding guests to a channel once any of its members is removed or offboarded. Create a new link then.",
              )}
            </Text>
          )}
        </>,
      );
    },
  });
}
