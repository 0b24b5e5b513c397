import { Checkbox, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";
import { shownLanguage, t, tContext, tRich } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { OffboardedKey, Orphan } from "../relay/schema";
import { keySuffix } from "../state/namesakes";
import { useMyRole } from "../state/people";
import { Form, openDialog, showSuccess } from "../ui/actions";
import { humanize } from "../ui/format";
import { modals } from "../ui/modals";
import { Outdated } from "../ui/Outdated";
import { roleInSentence } from "../ui/roles";
import { Async } from "../ui/states";

/** The relay's limit on the people in one request. */
const maxPeople = 20;

/** Opens a dialog that shows the consequences of offboarding a person, and then does it. */
export function openOffboard(pubkey: string, name: string) {
  const id = openDialog(
    t("Offboard {name}?", { name }),
    <Offboard pubkey={pubkey} onDone={() => modals.close(id)} />,
  );
}

const usePreview = (pubkeys: string[]) =>
  useApi(
    "POST /api/offboard",
    { body: { pubkeys, dry_run: true } },
    { keepPreviousData: true, revalidateOnFocus: false },
  );

function Offboard({ pubkey, onDone }: { pubkey: string; onDone(): void }) {
  const [others, setOthers] = useState<string[]>([]);
  const isOwner = useMyRole() === "owner";
  const pubkeys = [pubkey, ...others];
  const first = usePreview([pubkey]);
  const preview = usePreview(pubkeys);
  const submit = async (reason: string) => {
    const { people } = await api("POST /api/offboard", { body: { pubkeys, reason } });
    await reload("GET /moderation/restricted");
    showSuccess(t("{count, plural, one {# member} other {# members}} offboarded.", { count: people.length }));
    onDone();
  };
  const mayChoose = ({ pubkey, role }: OffboardedKey) =>
    others.includes(pubkey) ||
    (pubkeys.length < maxPeople && role !== "owner" && (role !== "admin" || isOwner));
  return (
    <Async result={preview}>
      {({ people, admitted, orphans, bot_secrets, revoked, truncated }) => {
        // A chosen key moves from admitted to people, and brings the keys that it admitted. It keeps its place.
        const all = [...(first.data?.admitted ?? []), ...people.slice(1), ...admitted];
        const candidates = [...new Map(all.map((key) => [key.pubkey, key])).values()];
        return (
          <Form
            irreversible
            submit={t("Offboard")}
            button={{ color: "red.9" }}
            onSubmit={(field) => submit(field("reason"))}
          >
            <Text>
              {t("This deactivates them, and revokes their {list}. Their messages stay.", {
                list: listRevoked(revoked),
              })}
            </Text>
            <Text>
              {t(
                "You can reactivate them under Members > Deactivated. After 30 days, they lose their role and channels.",
              )}
            </Text>
            {orphans.length > 0 && <Orphans orphans={orphans} />}
            {bot_secrets.length > 0 && <BotSecrets secrets={bot_secrets} />}
            {candidates.length > 0 && (
              <Checkbox.Group
                label={t("They admitted these members")}
                description={t(
                  "Each keeps access unless you select it. A key that you do not know may be their own.",
                )}
                value={others}
                onChange={setOthers}
              >
                <Stack gap="xs" mt="xs">
                  {candidates.map((key) => (
                    <Checkbox
                      key={key.pubkey}
                      value={key.pubkey}
                      label={label(key)}
                      disabled={!mayChoose(key)}
                    />
                  ))}
                </Stack>
              </Checkbox.Group>
            )}
            {truncated && <Text data-tone="warn">{t("A list is too long to show in full.")}</Text>}
            <Text size="xs" c="dimmed">
              {t("Private channels that you are not in are not shown. No channel is deleted.")}
            </Text>
            <Outdated result={preview} />
            <TextInput name="reason" label={t("Reason")} />
          </Form>
        );
      }}
    </Async>
  );
}

/** Lists the kinds of things that stop acting for a person, which the relay names in English. */
function listRevoked(kinds: string[]): string {
  const labels: Record<string, string> = {
    "sessions and tokens": tContext("revoked by offboarding", "sessions and tokens"),
    "device logins": tContext("revoked by offboarding", "device logins"),
    invites: tContext("revoked by offboarding", "invites"),
    "channel invites": tContext("revoked by offboarding", "channel invites"),
    agents: tContext("revoked by offboarding", "agents"),
    prompts: tContext("revoked by offboarding", "prompts"),
    workflows: tContext("revoked by offboarding", "workflows"),
    webhooks: tContext("revoked by offboarding", "webhooks"),
    "push devices": tContext("revoked by offboarding", "push devices"),
    "email addresses": tContext("revoked by offboarding", "email addresses"),
  };
  return new Intl.ListFormat(shownLanguage(), { style: "narrow" }).format(
    kinds.map((kind) => labels[kind] ?? kind),
  );
}

const label = ({ name, pubkey, role }: OffboardedKey) =>
  t("{name} ({role}, key ending in {suffix})", {
    name: name || t("No name"),
    role: roleInSentence(role),
    suffix: keySuffix(pubkey),
  });

function fate(orphan: Orphan) {
  const { type, channel_name: channel } = orphan;
  const name = <bdi>{orphan.name || orphan.id.slice(0, 8)}</bdi>;
  if (type === "agent") return tRich("Agent {name} is revoked.", { name });
  if (type === "channel")
    return tRich("Channel {name} stays, and its remaining people can take over after 30 days.", { name });
  if (type === "repository") {
    return channel
      ? tRich(
          "Repository {name} in #{channel} stays, and an admin can adopt it once they are out of its channel.",
          { name, channel },
        )
      : tRich("Repository {name} stays, and an admin can adopt it once they are out of its channel.", {
          name,
        });
  }
  if (type === "webhook") {
    return channel
      ? tRich("Webhook {name} in #{channel} stops.", { name, channel })
      : tRich("Webhook {name} stops.", { name });
  }
  if (type === "workflow") {
    return channel
      ? tRich("Workflow {name} in #{channel} stops.", { name, channel })
      : tRich("Workflow {name} stops.", { name });
  }
  return tRich("{type} {name} stops.", { type: humanize(type), name });
}

function describeSecret({ type, id, name, bot_name: bot = "", channel_name: channel }: Orphan) {
  if (type === "token") return t("Token {name} of the bot {bot}", { name, bot });
  if (channel) return t("{name} in #{channel}", { name, channel });
  return type === "webhook"
    ? t("Webhook {id} of the bot {bot}, in a private channel. You can only revoke it.", { id, bot })
    : t("Workflow {id} of the bot {bot}, in a private channel. You can only disable it.", { id, bot });
}

function BotSecrets({ secrets }: { secrets: Orphan[] }) {
  return (
    <div>
      <Text fw={500}>{t("They know the secrets of these, which keep working. Replace those secrets.")}</Text>
      <ul>
        {secrets.map((secret) => (
          <li key={secret.id}>{describeSecret(secret)}</li>
        ))}
      </ul>
    </div>
  );
}

function Orphans({ orphans }: { orphans: Orphan[] }) {
  return (
    <div>
      <Text fw={500}>{t("These lose their owner")}</Text>
      <ul>
        {orphans.map((orphan) => (
          <li key={`${orphan.type} ${orphan.id} ${orphan.channel_name}`}>{fate(orphan)}</li>
        ))}
      </ul>
    </div>
  );
}
