import { Button, Group, Stack, Text } from "@mantine/core";
import { t, tContext } from "../i18n";
import { api } from "../relay/http";
import type { WorkflowStatus } from "../relay/schema";
import { me } from "../relay/session";
import { useChannel, useManages } from "../state/channels";
import { ActionButton, CopyField, openForm } from "../ui/actions";
import { ClickGuard } from "../ui/ClickGuard";
import { describeError, formatDateTime } from "../ui/format";
import { Status } from "../ui/states";
import { maybeReplaced } from "../ui/unconfirmed";
import { MoveToBot, useManagesForBot } from "./bot";
import { describeStop, triggerLabel } from "./labels";
import { fetchLatest, hasSecrets, reloadWorkflows, useStop, type Workflow } from "./model";
import { hookUrl, saveWorkflow } from "./save";
import { withEnabled } from "./source";

interface Props {
  workflow: Workflow;
  /** It is undefined until it has loaded. */
  status?: WorkflowStatus;
}

/** Shows a workflow's trigger, or that it starts no runs. */
export function WorkflowBadge({ workflow, status }: Props) {
  const stop = useStop(workflow, status);
  if (!stop) return <Status tone="info">{triggerLabel(workflow.trigger.on)}</Status>;
  return stop === "disabled" || stop === "off" ? (
    <Status>{t("Disabled")}</Status>
  ) : (
    <Status tone="warn">{tContext("workflow", "Stopped")}</Status>
  );
}

function confirmDisable({ name }: Workflow, consequences: string, disable: () => Promise<unknown>) {
  openForm({
    title: t("Disable {name}?", { name }),
    body: consequences,
    submit: t("Disable workflow"),
    destructive: true,
    onSubmit: disable,
  });
}

function confirmRotation(rotate: () => Promise<void>) {
  openForm({
    title: t("Replace the secrets?"),
    body: t(
      "The workflow's webhook secret and signing secret stop working at once. Give the new ones to the systems that use them.",
    ),
    submit: t("Replace secrets"),
    destructive: true,
    onSubmit: rotate,
  });
}

/** An admin's switch overrides the definition. An owner who is no admin changes the definition instead. */
function Controls({ workflow, status }: Required<Props>) {
  const { id, event } = workflow;
  const channel = useChannel(workflow.channel);
  const isAdmin = useManages(channel);
  const forBot = useManagesForBot(workflow);
  const stop = useStop(workflow, status);
  // Saving vouches for the definition, so a revoked session's needs a look in the editor first.
  const maySave = (forBot || event.pubkey === me()) && !status.revoked && !status.owner_lacks_access;
  const save = (source: string, revision = event, rotate = false) =>
    saveWorkflow({ id, channel: workflow.channel, source, revision, forBot, rotate });
  const rotate = async () => {
    // An attempt whose response was lost has left a newer version with the same text.
    const latest = await fetchLatest(workflow);
    const isSame = latest?.content === event.content && latest.pubkey === event.pubkey;
    await save(event.content, isSame ? latest : event, true).catch(maybeReplaced);
  };
  const resume = () => api("POST /workflows/{id}/enable", { path: { id } }).then(reloadWorkflows);
  const turn = (on: boolean) => () => save(withEnabled(event.content, on));
  const suspend = () => api("POST /workflows/{id}/disable", { path: { id } }).then(reloadWorkflows);
  const disable = () =>
    isAdmin
      ? confirmDisable(
          workflow,
          t("Its unfinished runs will be canceled. It starts no more until an admin enables it."),
          suspend,
        )
      : confirmDisable(
          workflow,
          t("Its unfinished runs will be canceled. It starts no more until you enable it."),
          turn(false),
        );
  const enable =
    stop === "disabled" ? isAdmin && !channel?.archived && resume : stop === "off" && maySave && turn(true);
  return (
    <>
      {enable && (
        <ClickGuard key={stop}>
          <ActionButton action={enable}>{t("Enable")}</ActionButton>
        </ClickGuard>
      )}
      {(isAdmin ? !stop || (stop === "access" && !status.disabled) : !stop && maySave) && (
        <Button size="xs" variant="default" onClick={disable}>
          {t("Disable")}
        </Button>
      )}
      {maySave && hasSecrets(workflow) && (
        <Button size="xs" variant="default" onClick={() => confirmRotation(rotate)}>
          {t("Replace secrets")}
        </Button>
      )}
    </>
  );
}

/** Says whether, when and how a workflow starts, and offers to change that. */
export function Overview({ workflow, status }: Props) {
  const stop = useStop(workflow, status);
  return (
    <Stack component="section" aria-label={t("Status")} gap="xs">
      <Group gap="xs" mih={30}>
        <WorkflowBadge workflow={workflow} status={status} />
        <Text c="dimmed" flex="1 15rem">
          {stop && describeStop(stop)}
          {!stop &&
            status?.next_run_at &&
            t("Next run: {time}", { time: formatDateTime(status.next_run_at) })}
        </Text>
        <Group gap="xs">
          {status && <Controls workflow={workflow} status={status} />}
          <MoveToBot workflow={workflow} />
        </Group>
      </Group>
      {workflow.trigger.on.toLowerCase() === "webhook" && (
        <div>
          <CopyField label={t("Webhook URL")} value={hookUrl(workflow.id)} />
          <Text size="xs" c="dimmed" mt={4}>
            {t("Send a POST request with the webhook secret in the header X-Webhook-Secret.")}
          </Text>
        </div>
      )}
    </Stack>
  );
}

/** Says that the badges can be wrong, because the statuses could not be loaded. */
export function StatusError({ error }: { error: unknown }) {
  if (!error) return null;
  return (
    <Text role="alert" data-tone="warn">
      {t("Could not check which workflows are stopped. {reason}", { reason: describeError(error) })}
    </Text>
  );
}
