import { Button, Checkbox, Group, Stack, Text, TextInput } from "@mantine/core";
import { BotIcon, Plus } from "lucide-react";
import { joinNames, t, tContext } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { Bot, BotToken } from "../relay/schema";
import { relayUrl } from "../relay/transport";
import { ActionButton, CopyField, openDialog, openForm } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { formatDateTime } from "../ui/format";
import { Heading, Page } from "../ui/layout";
import { Outdated } from "../ui/Outdated";
import { Name } from "../ui/people";
import { Async, Empty, Status } from "../ui/states";
import { BotWebhooks } from "./Webhooks";

const refresh = () => reload("GET /api/bots");

/** The scopes that a token can have besides posting, with their labels. */
const scopes = () => ({
  "chat:write.public": t("Post in open channels without being added"),
  "channels:write": t("Create channels and add people"),
  "users:lookup": t("Find people by email address"),
});

/** Says what a token may do. */
function describeScopes(token: BotToken) {
  const labels: Record<string, string> = { bot: t("Post messages"), ...scopes() };
  return joinNames(token.scopes.map((scope) => labels[scope] ?? scope));
}

/** Names the channels of a bot that the admin can see, and counts the others. */
function describeChannels({ channels = [], hidden_channels: count }: Bot) {
  const names = channels.map(({ name }) => `#${name}`);
  if (count) names.push(t("{count, plural, one {# private channel} other {# private channels}}", { count }));
  return names.length > 0 ? t("In {channels}", { channels: joinNames(names) }) : t("In no channel");
}

export function Bots() {
  const result = useApi("GET /api/bots");
  const create = (
    <Button size="xs" leftSection={<Plus />} onClick={openCreate}>
      {t("New bot")}
    </Button>
  );
  return (
    <Page title={t("Bots")} actions={create}>
      <Outdated result={result} />
      <Async result={result}>
        {({ bots }) =>
          bots.length === 0 ? (
            <Empty icon={BotIcon} title={t("No bots yet")}>
              {t(
                "A bot posts for scripts and for tools that work with Slack. It keeps working when people leave.",
              )}
            </Empty>
          ) : (
            bots.map((bot) => <BotSection key={bot.pubkey} bot={bot} />)
          )
        }
      </Async>
    </Page>
  );
}

function BotSection({ bot }: { bot: Bot }) {
  return (
    <Stack role="group" aria-label={bot.name} gap="xs">
      <Group justify="space-between">
        <Heading>
          <bdi>{bot.name}</bdi>
        </Heading>
        <Group gap="xs">
          <Button size="xs" variant="default" onClick={() => openNewToken(bot)}>
            {t("New token")}
          </Button>
          <Button size="xs" variant="default" onClick={() => confirmDelete(bot)}>
            {t("Delete")}
          </Button>
        </Group>
      </Group>
      <Text size="sm" c="dimmed">
        {describeChannels(bot)}
      </Text>
      {bot.tokens.length > 0 && <Tokens bot={bot} />}
      <BotWebhooks bot={bot.pubkey} />
    </Stack>
  );
}

function Tokens({ bot }: { bot: Bot }) {
  const keep = ({ id }: BotToken) =>
    api("PUT /api/bots/{bot}/tokens/{id}", { path: { bot: bot.pubkey, id } }).finally(refresh);
  return (
    <DataTable
      rows={bot.tokens}
      rowKey={({ id }) => id}
      columns={{
        [tContext("of a thing", "Name")]: (token) => (
          <div>
            <Text fw={550}>
              <bdi>{token.name}</bdi> {token.suspended && <Status tone="warn">{t("Suspended")}</Status>}
            </Text>
            <Text size="xs" c="dimmed" style={{ whiteSpace: "normal" }}>
              {describeScopes(token)}
            </Text>
            {token.expires_at && (
              <Text size="xs" c="dimmed">
                {t("Expires {time}", { time: formatDateTime(token.expires_at) })}
              </Text>
            )}
            {token.last_problem && token.last_problem_at && (
              <Text size="xs" data-tone="warn" style={{ whiteSpace: "normal" }}>
                {t("Last problem, {time}: {problem}", {
                  time: formatDateTime(token.last_problem_at),
                  problem: token.last_problem,
                })}
              </Text>
            )}
          </div>
        ),
        [t("Issued by")]: ({ issued_by, issuer_left }) => (
          <>
            {issued_by && <Name pubkey={issued_by} />}{" "}
            {issuer_left && <Status tone="warn">{t("Replace this token")}</Status>}
          </>
        ),
        [t("Last used")]: ({ last_used_at }) => (last_used_at ? formatDateTime(last_used_at) : t("Never")),
      }}
      actions={(token) => (
        <Group gap="xs" justify="end" wrap="nowrap">
          {token.suspended && <ActionButton action={() => keep(token)}>{t("Keep")}</ActionButton>}
          <Button size="xs" variant="default" onClick={() => confirmRevoke(token)}>
            {t("Revoke")}
          </Button>
        </Group>
      )}
    />
  );
}

function openCreate() {
  openForm({
    title: t("New bot"),
    body: (
      <TextInput
        name="name"
        label={tContext("of a thing", "Name")}
        description={t("Shown as the author of its messages.")}
        maxLength={64}
        required
        data-autofocus
      />
    ),
    submit: t("Create bot"),
    onSubmit: (field) => api("POST /api/bots", { body: { name: field("name") } }).finally(refresh),
  });
}

function openNewToken(bot: Bot) {
  openForm({
    title: t("New token"),
    body: (
      <>
        <Text>{t("The token posts in every channel that the bot was added to, and reads no messages.")}</Text>
        <TextInput
          name="name"
          label={tContext("of a thing", "Name")}
          maxLength={30}
          required
          data-autofocus
        />
        {Object.entries(scopes()).map(([scope, label]) => (
          <Checkbox key={scope} name={scope} label={label} />
        ))}
      </>
    ),
    submit: t("Create token"),
    onSubmit: async (field) => {
      const body = { name: field("name"), scopes: Object.keys(scopes()).filter(field) };
      const { token = "" } = await api("POST /api/bots/{bot}/tokens", {
        path: { bot: bot.pubkey },
        body,
      }).finally(() => void refresh());
      openDialog(
        t("Copy the token now"),
        <Stack>
          {t("It is shown only once, and does not expire.")}
          <CopyField label={t("Token")} value={token} once />
          <CopyField label={t("Base URL for Slack’s libraries")} value={relayUrl("slack/api/")} />
        </Stack>,
      );
    },
  });
}

function confirmRevoke({ id, name }: BotToken) {
  openForm({
    title: t("Revoke {name}?", { name }),
    body: t("Whatever uses this token stops posting."),
    submit: t("Revoke for good"),
    destructive: true,
    onSubmit: () => api("DELETE /api/tokens/{id}", { path: { id } }).finally(refresh),
  });
}

function confirmDelete({ pubkey, name }: Bot) {
  openForm({
    title: t("Delete {name}?", { name }),
    body: t("Its tokens, webhooks and workflows stop working. Its messages stay."),
    submit: t("Delete bot"),
    destructive: true,
    onSubmit: () => api("DELETE /api/bots/{bot}", { path: { bot: pubkey } }).finally(refresh),
  });
}
