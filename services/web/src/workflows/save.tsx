import { Stack } from "@mantine/core";
import { t } from "../i18n";
import { type Event, Kind, now } from "../relay/events";
import { api, relayUrl } from "../relay/http";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { CopyField, openDialog, showWarning } from "../ui/actions";
import { describeWarning } from "./labels";
import { reloadWorkflows } from "./model";

export const hookUrl = (id: string) => relayUrl(`hooks/${id}`);

interface Save {
  id: string;
  channel: string;
  source: string;
  /** The version to replace. Saving fails if a newer one exists. */
  revision?: Event;
  /** Whether that version is a bot's. */
  forBot?: boolean;
  rotate?: boolean;
}

function send({ id, channel, source, revision, forBot, rotate }: Save) {
  if (revision && forBot) {
    const body = { bot: revision.pubkey, revision: revision.id, source, rotate_secrets: rotate };
    return api("PUT /workflows/{id}/bot", { path: { id }, body });
  }
  const tags = [
    ["d", id],
    ["h", channel],
  ];
  // Saving the workflow of a replaced key creates a new one.
  if (revision?.pubkey === me()) tags.push(["expected-revision", revision.id]);
  if (rotate) tags.push(["rotate-secrets", "true"]);
  return publish(Kind.Workflow, tags, source, Math.max(now(), (revision?.created_at ?? 0) + 1));
}

/** Shows the secrets and the warning that the relay has returned for a saved workflow. */
export function showSaved(
  id: string,
  { webhook_secret, signing_secret, warning }: Awaited<ReturnType<typeof send>>,
) {
  if (warning) showWarning(describeWarning(warning));
  if (webhook_secret || signing_secret) {
    openDialog(
      t("Copy these secrets now"),
      <Stack>
        {t("They are shown only once.")}
        {webhook_secret && <CopyField label={t("Webhook URL")} value={hookUrl(id)} />}
        {webhook_secret && <CopyField label={t("Webhook secret")} value={webhook_secret} once />}
        {signing_secret && <CopyField label={t("Signing secret")} value={signing_secret} once />}
      </Stack>,
    );
  }
}

export async function saveWorkflow(save: Save) {
  showSaved(save.id, await send(save));
  await reloadWorkflows();
}
