import { Button, Divider, Group, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";
import { t, tContext, tRich } from "../../i18n";
import { api, useApi } from "../../relay/http";
import type { Webhook } from "../../relay/schema";
import type { Channel } from "../../state/channels";
import { ActionButton, CopyField, type Fields, Form } from "../../ui/actions";
import { BotSelect } from "../../ui/BotSelect";
import { ClickGuard } from "../../ui/ClickGuard";
import { formatDateTime } from "../../ui/format";
import { Name } from "../../ui/people";
import { Async, Status } from "../../ui/states";
import { maybeCreated, maybeReplaced } from "../../ui/unconfirmed";

/** The content of the dialog in which a channel's admins list, create, change and revoke its incoming webhooks. */
export function Webhooks({ channel }: { channel: Channel }) {
  const result = useApi("GET /api/webhooks", { query: { channel: channel.id } });
  const [created, setCreated] = useState<Webhook>();
  const [change, setChange] = useState<{ webhook: Webhook; type: Change }>();
  // A request that fails may still have changed the list.
  const refresh = () => result.mutate();
  const create = (field: Fields) =>
    api("POST /api/webhooks", { body: { channel: channel.id, name: field("name") } })
      .then(setCreated, maybeCreated)
      .finally(refresh);
  const revoke = (id: string) => api("DELETE /api/webhooks/{id}", { path: { id } }).finally(refresh);
  const finishChange = async (rotated?: Webhook) => {
    setCreated(rotated);
    setChange(undefined);
    await refresh();
  };
  if (created) return <Credentials webhook={created} onDone={() => setCreated(undefined)} />;
  if (change) return <ChangeForm {...change} onDone={finishChange} />;
  return (
    <Stack>
      <Text c="dimmed">
        {t(
          "A webhook is a URL at which Alertmanager, Grafana, GitHub or anything that can post to Slack posts to this channel. It works while its creator is an admin of the channel. Move it to a bot, and it depends on nobody.",
        )}
      </Text>
      <Async result={result}>
        {({ webhooks }) =>
          webhooks.map((webhook) => (
            <WebhookRow
              key={webhook.id}
              webhook={webhook}
              onChange={(type) => setChange({ webhook, type })}
              onRevoke={() => revoke(webhook.id)}
            />
          ))
        }
      </Async>
      {!channel.archived && (
        <>
          <Divider />
          <Form submit={t("Create webhook")} onSubmit={create}>
            <TextInput
              name="name"
              label={tContext("of a thing", "Name")}
              description={t("Shown as the author of its messages.")}
              maxLength={64}
              required
              data-autofocus
            />
          </Form>
        </>
      )}
    </Stack>
  );
}

type Change = "move" | "rotate";

interface ChangeProps {
  webhook: Webhook;
  type: Change;
  /** Receives the webhook if it has a new secret. */
  onDone(rotated?: Webhook): Promise<void>;
}

function ChangeForm({ webhook: { id, name }, type, onDone }: ChangeProps) {
  const move = async (field: Fields) => {
    await api("PUT /api/webhooks/{id}/bot", { path: { id }, body: { bot: field("bot") } });
    await onDone();
  };
  const rotate = () => api("POST /api/webhooks/{id}/secret", { path: { id } }).then(onDone, maybeReplaced);
  return (
    <Stack>
      {type === "move" ? (
        <Form submit={t("Move to a bot")} onSubmit={move}>
          <Text>{t("{name} resumes if it has stopped, and keeps its URL.", { name })}</Text>
          <BotSelect />
        </Form>
      ) : (
        <Form irreversible submit={t("Replace the secret")} onSubmit={rotate}>
          <Text>{t("The current URL of {name} stops working. Its threads continue.", { name })}</Text>
        </Form>
      )}
      <Button variant="default" onClick={() => onDone()}>
        {t("Cancel")}
      </Button>
    </Stack>
  );
}

interface RowProps {
  webhook: Webhook;
  onChange(type: Change): void;
  onRevoke(): Promise<unknown>;
}

function WebhookRow({ webhook, onChange, onRevoke }: RowProps) {
  const [confirming, setConfirming] = useState(false);
  const { name, creator, paused, last_posted_at, last_problem, last_problem_at } = webhook;
  return (
    <Group role="group" aria-label={name} justify="space-between">
      <Stack gap={0} miw={0}>
        <Text fw={550} truncate>
          {name} {paused && <Status tone="warn">{t("Paused")}</Status>}
        </Text>
        <Text size="xs" c="dimmed">
          {tRich("By {name}", { name: <Name pubkey={creator} /> })} ·{" "}
          {last_posted_at
            ? t("Last posted {time}", { time: formatDateTime(last_posted_at) })
            : t("No messages yet")}
        </Text>
        {last_problem && last_problem_at && (
          <Text size="xs" data-tone="warn">
            {t("Last problem, {time}: {problem}", {
              time: formatDateTime(last_problem_at),
              problem: last_problem,
            })}
          </Text>
        )}
      </Stack>
      {confirming ? (
        <Group gap="xs" wrap="nowrap" flex="none">
          <Button size="xs" variant="default" autoFocus onClick={() => setConfirming(false)}>
            {t("Keep")}
          </Button>
          <ClickGuard>
            <ActionButton variant="filled" color="red.9" action={onRevoke}>
              {t("Revoke for good")}
            </ActionButton>
          </ClickGuard>
        </Group>
      ) : (
        <Group gap="xs">
          <Button size="xs" variant="default" onClick={() => onChange("move")}>
            {t("Move to a bot")}
          </Button>
          <Button size="xs" variant="default" onClick={() => onChange("rotate")}>
            {t("New secret")}
          </Button>
          <Button size="xs" variant="default" onClick={() => setConfirming(true)}>
            {t("Revoke")}
          </Button>
        </Group>
      )}
    </Group>
  );
}

function Credentials({ webhook, onDone }: { webhook: Webhook; onDone(): void }) {
  const { url = "", secret = "" } = webhook;
  return (
    <Stack>
      <Text>
        {t("Copy the URL now, because it is not shown again. Anyone who has it can post as {name}.", {
          name: webhook.name,
        })}
      </Text>
      <CopyField label={t("Webhook URL")} value={url} once />
      <Divider label={t("For GitHub")} />
      <CopyField label={t("Payload URL")} value={url.replace(`/${secret}`, "")} />
      <CopyField label={tContext("of a GitHub webhook", "Secret")} value={secret} />
      <Button autoFocus onClick={onDone}>
        {t("Done")}
      </Button>
    </Stack>
  );
}
