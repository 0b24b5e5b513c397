import { t, tContext } from "../i18n";
import { describeError, humanize } from "../ui/format";
import { withReason } from "../ui/reason";
import type { Stop } from "./model";

/** Names a type of trigger. */
export function triggerLabel(trigger: string): string {
  const labels: Record<string, string> = {
    message_posted: t("Message posted"),
    reaction_added: t("Reaction added"),
    diff_posted: t("Diff posted"),
    command: tContext("workflow trigger", "Command"),
    schedule: tContext("workflow trigger", "Schedule"),
    webhook: t("Webhook"),
    manual: tContext("workflow trigger", "Manual"),
    unknown: t("Unknown"),
  };
  return labels[trigger.toLowerCase()] ?? humanize(trigger);
}

/** Names the action of a step. */
export function actionLabel(action: string): string {
  const labels: Record<string, string> = {
    send_message: t("Send message"),
    send_dm: t("Send a direct message"),
    set_channel_topic: t("Set channel topic"),
    add_reaction: t("Add reaction"),
    call_webhook: t("Call webhook"),
    request_approval: t("Request approval"),
    delay: t("Delay"),
  };
  return labels[action.toLowerCase()] ?? humanize(action);
}

/** Names the reason why a trigger started no run. */
export function skipLabel(reason: string): string {
  const labels: Record<string, string> = {
    backlog_full: t("Too many runs were waiting"),
    chain_full: t("One event had started too many runs"),
    disabled: t("The workflow was disabled"),
    filter_error: t("The filter could not be evaluated"),
    filter_false: t("The filter did not match"),
    loop: t("Workflows were triggering each other"),
    missed_schedule: t("The relay was down at the scheduled time"),
    owner_access_lost: t("The owner had no access"),
    slow_filters: t("The filters took too long"),
    stale: t("The event was more than 7 days old"),
  };
  return labels[reason] ?? humanize(reason);
}

/** Words why a run or a step has failed. */
export function describeFailure(message: string, code = ""): string {
  const sentences: Record<string, string> = {
    approval_denied: t("The request was denied."),
    approval_expired: t("Nobody decided in time."),
    canceled: t("Someone canceled this run."),
    internal_error: t("The step was interrupted too many times."),
    no_approver: t("No member of the group is a member of the channel."),
    owner_access_lost: describeStop("access"),
    step_timeout: t("The step exceeded its time limit."),
    webhooks_disabled: t("Outgoing webhooks are off in this community. An admin can turn them on."),
    workflow_deleted: t("The workflow was deleted."),
    workflow_disabled: t("The workflow was disabled, or changed its owner."),
  };
  const reason = describeError(code === "event_rejected" ? message.replace(/^[a-z-]+: /, "") : message);
  const summaries: Record<string, string> = {
    condition_error: t("The step's condition could not be evaluated."),
    event_rejected: t("The relay refused what the step sent."),
    invalid_command: t("The command had a mistake."),
    secret_missing: t("A secret that the step needs is not set."),
    secret_origin: t("A secret that the step needs is for another server."),
    webhook_blocked: t("The relay may not call this address."),
    webhook_failed: t("The call to the other server failed."),
  };
  return sentences[code] ?? withReason(summaries[code] ?? t("The step failed."), reason);
}

/** Words the relay's warning about a workflow that it has saved. */
export const describeWarning = (warning: string) =>
  withReason(t("Saved, but with a warning."), `Saved, but ${warning}.`);

/** Says why a workflow starts no runs. */
export const describeStop = (stop: Stop): string =>
  ({
    revoked: t("The session that saved it was revoked. Its owner can check it, and save it again."),
    bot: t("Its bot was deleted. An admin of the channel can move it to another bot."),
    disabled: t("Disabled by an admin."),
    access: t("Its owner can no longer post in the channel, or lacks the role that a step needs."),
    off: t("Disabled in its definition."),
  })[stop];

/** Names a template in the list of templates. The definition itself stays in English, because it is stored. */
export function templateLabel(name: string): string {
  const labels: Record<string, string> = {
    "Deploy approval": t("Deploy approval"),
    "Claim with a reaction": t("Claim with a reaction"),
    "Acknowledge requests": t("Acknowledge requests"),
    "Stand-up reminder": t("Stand-up reminder"),
    "Announce from a webhook": t("Announce from a webhook"),
  };
  return labels[name] ?? name;
}
