import { Button, Text } from "@mantine/core";
import { WebhookIcon } from "lucide-react";
import { useState } from "react";
import useSWR from "swr";
import { t, tContext } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { Webhook } from "../relay/schema";
import { openForm } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { formatDateTime } from "../ui/format";
import { Page } from "../ui/layout";
import { Outdated } from "../ui/Outdated";
import { Name } from "../ui/people";
import { ShowMore } from "../ui/ShowMore";
import { Async, Empty, Status } from "../ui/states";

/** Lists all of the community's incoming webhooks, including those in channels that the admin cannot read. */
export function Webhooks() {
  return (
    <Page title={t("Webhooks")}>
      <WebhookPage />
    </Page>
  );
}

/** One page of the list, followed by the next one once the user has asked for it. */
function WebhookPage({ after }: { after?: string }) {
  const result = useApi("GET /api/webhooks", { query: { after } });
  const [expanded, setExpanded] = useState(false);
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>
        {({ webhooks, next }) => (
          <>
            {webhooks.length > 0 && <WebhookTable webhooks={webhooks} />}
            {webhooks.length === 0 && !after && (
              <Empty icon={WebhookIcon} title={t("No webhooks yet")}>
                {t("A channel’s admins create them in that channel.")}
              </Empty>
            )}
            {next &&
              (expanded ? <WebhookPage after={next} /> : <ShowMore onClick={() => setExpanded(true)} />)}
          </>
        )}
      </Async>
    </>
  );
}

async function loadAll(after?: string): Promise<Webhook[]> {
  const { webhooks, next } = await api("GET /api/webhooks", { query: { after } });
  return next ? [...webhooks, ...(await loadAll(next))] : webhooks;
}

/** Lists the webhooks that post as a bot, if it has any. */
export function BotWebhooks({ bot }: { bot: string }) {
  const { data = [] } = useSWR(["GET /api/webhooks", "all"], () => loadAll());
  const own = data.filter(({ creator }) => creator === bot);
  if (own.length === 0) return null;
  return (
    <>
      <Text size="sm" c="dimmed">
        {t("Webhooks")}
      </Text>
      <WebhookTable webhooks={own} />
    </>
  );
}

/** A hidden webhook has no name, so it goes by the ID that notices and the offboarding preview show. */
const label = ({ hidden, id, name }: Webhook) => (hidden ? id : name);

function lastPosted({ hidden, last_posted_at }: Webhook) {
  if (hidden) return null;
  return last_posted_at ? formatDateTime(last_posted_at) : t("Never");
}

function WebhookTable({ webhooks }: { webhooks: Webhook[] }) {
  return (
    <DataTable
      rows={webhooks}
      rowKey={({ id }) => id}
      columns={{
        [tContext("of a thing", "Name")]: (webhook) => (
          <Text fw={550}>
            <bdi>{label(webhook)}</bdi> {webhook.paused && <Status tone="warn">{t("Paused")}</Status>}
          </Text>
        ),
        [t("Channel")]: ({ hidden, channel_name }) =>
          hidden ? <Text c="dimmed">{t("A private channel")}</Text> : <bdi>{channel_name}</bdi>,
        [t("Posts for")]: ({ creator }) => <Name pubkey={creator} />,
        [t("Issued by")]: ({ issued_by }) => issued_by && <Name pubkey={issued_by} />,
        [t("Last used")]: lastPosted,
      }}
      actions={(webhook) => (
        <Button size="xs" variant="default" onClick={() => confirmRevoke(webhook)}>
          {t("Revoke")}
        </Button>
      )}
    />
  );
}

function confirmRevoke(webhook: Webhook) {
  openForm({
    title: t("Revoke {name}?", { name: label(webhook) }),
    body: t("Its URL stops working. Its messages stay."),
    submit: t("Revoke for good"),
    destructive: true,
    onSubmit: () =>
      api("DELETE /api/webhooks/{id}", { path: { id: webhook.id } }).finally(() =>
        reload("GET /api/webhooks"),
      ),
  });
}
