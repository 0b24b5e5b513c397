import { Anchor, Button, Group, Stack, Text } from "@mantine/core";
import {
  Ban,
  Check,
  CircleDashed,
  Clock,
  Hourglass,
  type LucideIcon,
  Play,
  SkipForward,
  X,
} from "lucide-react";
import { Fragment, type PropsWithChildren } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { Decision, Question } from "../chat/content/Approval";
import { t, tContext, tRich } from "../i18n";
import { Kind, now, parseObject } from "../relay/events";
import { api, query, useApi } from "../relay/http";
import type { Run, StepResult } from "../relay/schema";
import { useChannel, useManages } from "../state/channels";
import { messagePath } from "../state/links";
import { openForm } from "../ui/actions";
import { ChannelLabel } from "../ui/ChannelLabel";
import { formatDateTime, formatDuration } from "../ui/format";
import { Heading } from "../ui/layout";
import { Name } from "../ui/people";
import { Async, Status, type Tone } from "../ui/states";
import { actionLabel, describeFailure, triggerLabel } from "./labels";
import { runPollMs, type Workflow } from "./model";

const statuses = (): Record<string, { label: string; tone: Tone; icon: LucideIcon }> => ({
  running: { label: t("Running"), tone: "info", icon: Play },
  waiting: { label: t("Waiting"), tone: "info", icon: Clock },
  waiting_approval: { label: t("Needs approval"), tone: "warn", icon: Hourglass },
  completed: { label: t("Completed"), tone: "good", icon: Check },
  failed: { label: t("Failed"), tone: "bad", icon: X },
  cancelled: { label: t("Canceled"), tone: "neutral", icon: Ban },
  denied: { label: t("Denied"), tone: "neutral", icon: Ban },
  expired: { label: t("Expired"), tone: "bad", icon: Hourglass },
  skipped: { label: t("Skipped"), tone: "neutral", icon: SkipForward },
});

const appearance = (status = "") =>
  statuses()[status] ?? ({ label: t("Not started"), tone: "neutral", icon: CircleDashed } as const);

/** The relay reports a denied run as canceled, and an expired one as failed. */
const endings: Record<string, string> = { approval_denied: "denied", approval_expired: "expired" };

export function RunStatus({ run }: { run: Run }) {
  const { tone, label } = appearance(endings[run.error_code ?? ""] ?? run.status);
  return <Status tone={tone}>{label}</Status>;
}

/** The IDs of a workflow and of one of its runs. */
type RunPath = { id: string; run: string };

function confirmCancel(path: RunPath) {
  openForm({
    title: t("Cancel this run?"),
    body: t("A step that is in progress may still take effect."),
    submit: t("Cancel run"),
    destructive: true,
    onSubmit: () => api("POST /workflows/{id}/runs/{run}/cancel", { path }),
  });
}

/** Returns a run's steps. Those that have not started are known only for the current definition. */
function stepsOf(workflow: Workflow, run: Run): StepProps[] {
  const trace = run.execution_trace ?? [];
  if (run.version !== workflow.event.id) return trace.map((result) => ({ id: result.step_id, result }));
  return workflow.steps.map(({ id, name, action }) => ({
    id,
    name,
    action,
    result: trace.find(({ step_id }) => step_id === id),
  }));
}

/** mine says whether the user acts as the workflow's owner. */
export function RunView({ workflow, id, mine }: { workflow: Workflow; id: string; mine: boolean }) {
  const mayCancel = useManages(useChannel(workflow.channel)) || mine;
  const path = { id: workflow.id, run: id };
  const result = useApi("GET /workflows/{id}/runs/{run}", { path }, { refreshInterval: runPollMs });
  return (
    <Async result={result}>
      {(run) => (
        <Stack component="section" aria-label={tContext("workflow run", "Run")} className="card" p="lg">
          <div>
            <Group gap="xs" mih={30}>
              <Heading>{t("Run {id}", { id: run.id.slice(-8) })}</Heading>
              <RunStatus run={run} />
              {!run.completed_at && mayCancel && (
                <Button size="xs" variant="default" ml="auto" onClick={() => confirmCancel(path)}>
                  {t("Cancel")}
                </Button>
              )}
            </Group>
            <Text c="dimmed">
              {triggerLabel(run.trigger)} · <ChannelLabel id={workflow.channel} /> ·{" "}
              {formatDateTime(run.created_at)}
            </Text>
            {run.message_id && (
              <Anchor component={Link} size="sm" to={messagePath(run.message_id)}>
                {t("View the message that started it")}
              </Anchor>
            )}
          </div>
          {run.error_message && !endings[run.error_code ?? ""] && (
            <Text data-tone="bad">{describeFailure(run.error_message, run.error_code)}</Text>
          )}
          <ol className="steps">
            {stepsOf(workflow, run).map((step) => (
              <Step key={step.id} {...step} shownError={run.error_message} continuesAt={run.continues_at}>
                {step.result?.status === "waiting_approval" && (
                  <PendingApproval channel={workflow.channel} runPath={path} step={step.id} />
                )}
              </Step>
            ))}
          </ol>
        </Stack>
      )}
    </Async>
  );
}

interface StepProps extends PropsWithChildren {
  id: string;
  name?: string;
  action?: string;
  result?: StepResult;
  /** The run's error, which the step does not repeat. */
  shownError?: string;
  /** When the step that waits continues. */
  continuesAt?: number;
}

/** Shows the outputs that say more than the step's status does. */
function Outputs({ output }: { output: Record<string, unknown> }) {
  const rows = [
    [t("Note"), output.note],
    [t("Response status"), typeof output.status === "number" && output.status],
    [output.truncated ? t("Start of the response") : t("Response"), output.body],
    [t("Mentions that reached nobody"), output.not_in_channel],
  ].filter(([, value]) => value);
  const name = <Name pubkey={String(output.approver)} />;
  return (
    <>
      {Boolean(output.approver) && (
        <Text>
          {output.approved ? tRich("Approved by {name}", { name }) : tRich("Denied by {name}", { name })}
        </Text>
      )}
      {rows.length > 0 && (
        <dl className="outputs">
          {rows.map(([label, value]) => (
            <Fragment key={String(label)}>
              <dt>{String(label)}</dt>
              <dd>{String(value)}</dd>
            </Fragment>
          ))}
        </dl>
      )}
    </>
  );
}

function Step({ id, name, action, result, shownError, continuesAt, children }: StepProps) {
  const output = result?.output ?? {};
  const refusal = output.approved === false ? String(output.status) : undefined; // denied or expired
  const { icon: Icon, tone, label } = appearance(refusal ?? result?.status);
  const attempts = result?.attempts ?? 0;
  const time = result?.status === "waiting" && continuesAt && formatDateTime(continuesAt);
  const facts = [
    action && actionLabel(action),
    label,
    result?.started_at && formatDuration((result.completed_at ?? now()) - result.started_at),
    attempts > (time ? 0 : 1) &&
      t("{count, plural, one {# attempt} other {# attempts}}", { count: attempts }),
    time && (attempts > 0 ? t("Next attempt: {time}", { time }) : t("Continues: {time}", { time })),
  ];
  return (
    <li>
      <span className="step-icon" data-tone={tone}>
        <Icon />
      </span>
      <Stack gap={8}>
        <div>
          <Text fw={600}>{name ?? id}</Text>
          <Text size="xs" c="dimmed">
            {facts.filter(Boolean).join(" · ")}
          </Text>
        </div>
        {result?.error && result.error !== shownError && !refusal && (
          <Text data-tone="bad">{describeFailure(result.error, result.error_code)}</Text>
        )}
        <Outputs output={output} />
        {children}
      </Stack>
    </li>
  );
}

interface ApprovalKey {
  channel: string;
  runPath: RunPath;
  step: string;
}

async function fetchApproval({ channel, runPath, step }: ApprovalKey) {
  const { approvals } = await api("GET /workflows/{id}/runs/{run}/approvals", { path: runPath });
  const approval = approvals.find(({ step_id }) => step_id === step);
  const [request] = approval
    ? await query({ kinds: [Kind.ApprovalRequested], "#h": [channel], "#d": [approval.approval_ref] })
    : [];
  if (!approval || !request) throw new Error(t("The approval request has not been published yet."));
  return { ...approval, message: String(parseObject(request.content).message) };
}

function PendingApproval(key: ApprovalKey) {
  return (
    <Stack className="card" gap="xs">
      <Async result={useSWR(key, fetchApproval)}>
        {(approval) => (
          <>
            <Question text={approval.message} />
            <Decision channel={key.channel} approval={approval} />
          </>
        )}
      </Async>
    </Stack>
  );
}
