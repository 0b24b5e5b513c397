import { Button, Group, NativeSelect, Text } from "@mantine/core";
import { ShieldCheck } from "lucide-react";
import { t, tContext } from "../i18n";
import { Kind } from "../relay/events";
import { reload, useApi } from "../relay/http";
import type { Restriction } from "../relay/schema";
import { publish } from "../relay/socket";
import { useOwner } from "../state/agents";
import { useCommunity } from "../state/community";
import { refreshLists } from "../state/lists";
import { useMyRole, useProfile } from "../state/people";
import { openForm, showSuccess } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { describeError, formatDateTime } from "../ui/format";
import { Outdated } from "../ui/Outdated";
import { Person } from "../ui/people";
import { roleInSentence, roleLabel } from "../ui/roles";
import { Async, Empty } from "../ui/states";
import { openOffboard } from "./offboard";

/** The relay's limit on the length of the list. */
const limit = 500;

/** Lists the people who were banned, offboarded or deactivated by the provider, newest first. */
export function Deactivated() {
  const result = useApi("GET /moderation/restricted", { query: { limit } });
  const rows = result.data?.filter(({ banned }) => banned) ?? [];
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>
        {({ length }) =>
          rows.length === 0 ? (
            <Empty icon={ShieldCheck} title={t("Nobody is deactivated")} />
          ) : (
            <>
              <DataTable
                rows={rows}
                rowKey={({ pubkey }) => pubkey}
                columns={{
                  [t("Name")]: ({ pubkey }) => <Person pubkey={pubkey} />,
                  [t("Role and channels")]: fate,
                  [t("Reason")]: ({ ban_reason }) => ban_reason,
                }}
                actions={(ban) => <Actions ban={ban} />}
              />
              {length === limit && (
                <Text c="dimmed">
                  {t("Only the latest are shown. For anyone else, use {command}.", {
                    command: "apiary client unban",
                  })}
                </Text>
              )}
            </>
          )
        }
      </Async>
    </>
  );
}

function fate({ removed, removal_at, ban_expires_at }: Restriction) {
  if (removal_at) return t("End on {time}", { time: formatDateTime(removal_at) });
  if (!ban_expires_at)
    return removed ? tContext("role and channels", "Ended") : tContext("role and channels", "Kept");
  const time = formatDateTime(ban_expires_at);
  return removed
    ? t("Ended. Deactivated until {time}", { time })
    : t("Kept. Deactivated until {time}", { time });
}

/** The relay gives a banned person no role, so this takes two commands. Both can be repeated. */
async function reactivate(pubkey: string, role: string) {
  const target = ["p", pubkey];
  await publish(Kind.Unban, [target]);
  if (!role) return;
  await publish(Kind.RelayAddMember, [target, ["role", role]]).catch((cause) => {
    throw new Error(
      t(
        "They are no longer deactivated, but may have no role yet. Try again, or send them an invite. {reason}",
        {
          reason: describeError(cause),
        },
      ),
      { cause },
    );
  });
}

function Actions({ ban }: { ban: Restriction }) {
  const { name } = useProfile(ban.pubkey);
  const isOwner = useMyRole() === "owner";
  if (ban.rank === "owner") return <Text c="dimmed">{t("Ask the operator")}</Text>;
  if (ban.rank === "admin" && !isOwner) return <Text c="dimmed">{t("Ask an owner")}</Text>;
  const confirm = () =>
    openForm({
      title: t("Reactivate {name}?", { name }),
      body: <Consequences ban={ban} isOwner={isOwner} />,
      submit: t("Reactivate"),
      onSubmit: async (field) => {
        await reactivate(ban.pubkey, field("role")).finally(() => reload("GET /moderation/restricted"));
        refreshLists();
        showSuccess(t("{name} was reactivated.", { name }));
      },
    });
  return (
    <Group gap="xs" wrap="nowrap">
      <Button size="xs" variant="default" aria-label={t("Reactivate {name}", { name })} onClick={confirm}>
        {t("Reactivate")}
      </Button>
      <Button
        size="xs"
        variant="default"
        aria-label={t("Offboard {name}", { name })}
        onClick={() => openOffboard(ban.pubkey, name)}
      >
        {t("Offboard")}
      </Button>
    </Group>
  );
}

function Consequences({ ban, isOwner }: { ban: Restriction; isOwner: boolean }) {
  const isAgent = Boolean(useOwner(ban.pubkey));
  const isBot = useProfile(ban.pubkey).shown?.bot;
  const isClosed = useCommunity().data?.limitation?.restricted_writes;
  // An agent, a bot and the visitor of an open community have access without a role.
  const needsRole = !ban.role && !isAgent && !isBot && (isClosed || Boolean(ban.rank));
  const roles = isOwner ? ["guest", "member", "admin"] : ["guest", "member"];
  return (
    <>
      {ban.removed || needsRole ? (
        <Text>
          {t(
            "They get back their conversations, and any groups from company sign-in with those groups' channels. Someone must add them to other private channels again.",
          )}
        </Text>
      ) : (
        <Text>
          {ban.role
            ? t(
                "They get back their role ({role}), their conversations, groups and channels, including private ones. They can read what was written meanwhile.",
                { role: roleInSentence(ban.role) },
              )
            : t(
                "They get back their conversations, groups and channels, including private ones. They can read what was written meanwhile.",
              )}
        </Text>
      )}
      {needsRole && (
        <NativeSelect
          name="role"
          label={t("Role")}
          defaultValue={ban.rank === "guest" ? "guest" : "member"}
          data={roles.map((value) => ({ value, label: roleLabel(value) }))}
        />
      )}
      <Text size="xs" c="dimmed">
        {t(
          "Revoked sessions, tokens and agents do not return. If your identity provider deactivated the person, reactivate them there.",
        )}
      </Text>
    </>
  );
}
