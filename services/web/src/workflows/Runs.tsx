import { Button, Group, Stack, Text, Textarea } from "@mantine/core";
import { Play } from "lucide-react";
import useSWRInfinite from "swr/infinite";
import { Link } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { t, tContext } from "../i18n";
import { codeOf, Rejection } from "../relay/errors";
import { type Event, Kind } from "../relay/events";
import { api, nonceTag } from "../relay/http";
import type { RunList } from "../relay/schema";
import { me, sign } from "../relay/session";
import { submit } from "../relay/socket";
import { useChannel } from "../state/channels";
import { isManager } from "../state/people";
import { openForm } from "../ui/actions";
import { describeError, formatDateTime } from "../ui/format";
import { Heading, Page } from "../ui/layout";
import { Async, Empty } from "../ui/states";
import { useManagesForBot } from "./bot";
import { skipLabel } from "./labels";
import { reloadWorkflows, runPollMs, useStatuses, useStop, type Workflow } from "./model";
import { Overview, StatusError } from "./Overview";
import { RunStatus, RunView } from "./RunView";

function openTrigger(workflow: Workflow) {
  // A failed attempt may have started a run. The relay starts no second one for the same event.
  let attempt: Event | undefined;
  const start = async (inputs: string) => {
    if (attempt?.content !== inputs)
      attempt = await sign(Kind.TriggerWorkflow, [["d", workflow.id], nonceTag()], inputs);
    await submit(attempt).catch((error) => {
      if (error instanceof Rejection) attempt = undefined;
      throw error;
    });
  };
  openForm({
    title: t("Run {workflow}", { workflow: workflow.name }),
    body: (
      <Textarea
        name="inputs"
        label={t("Inputs")}
        description={t("A JSON object. Steps read its fields as {variable}.", {
          variable: "{{trigger.NAME}}",
        })}
        defaultValue="{}"
        autosize
        minRows={3}
      />
    ),
    submit: t("Start run"),
    onSubmit: async (field) => {
      await start(field("inputs"));
      navigate(`/workflows/${workflow.id}/runs`);
    },
  });
}

/** A workflow's history beside the selected run, which defaults to the latest. */
export function Runs({ workflow, selected }: { workflow: Workflow; selected?: string }) {
  const result = useSWRInfinite(
    (_, previous: RunList | null) => ["runs", workflow.id, previous?.next] as const,
    ([, id, next]) => api("GET /workflows/{id}/runs", { path: { id }, query: { limit: 10, ...next } }),
    {
      refreshInterval: runPollMs,
      revalidateAll: true,
      onError: (error) => codeOf(error) === "not_found" && reloadWorkflows(),
    },
  );
  const runs = result.data?.flatMap((page) => page.runs) ?? [];
  const current = selected ?? runs[0]?.id;
  const isChannelAdmin = isManager(useChannel(workflow.channel)?.role);
  const mine = (useManagesForBot(workflow) && isChannelAdmin) || workflow.event.pubkey === me();
  const { statusOf, error } = useStatuses([workflow]);
  const status = statusOf(workflow);
  const stop = useStop(workflow, status);
  const actions = (
    <>
      <Button component={Link} to={`/workflows/${workflow.id}/edit`} size="xs" variant="default">
        {mine ? t("Edit") : t("Definition")}
      </Button>
      {mine && !stop && (
        <Button size="xs" leftSection={<Play />} onClick={() => openTrigger(workflow)}>
          {tContext("start a workflow", "Run")}
        </Button>
      )}
    </>
  );
  const history = (
    <Stack gap="xs">
      <Heading>{tContext("workflow runs", "History")}</Heading>
      {runs.map((run) => (
        <Link
          key={run.id}
          className="card"
          to={`/workflows/${workflow.id}/runs/${run.id}`}
          aria-current={run.id === current}
        >
          <Group justify="space-between" gap={4}>
            <Text fw={550}>{run.id.slice(-8)}</Text>
            <RunStatus run={run} />
          </Group>
          <Text size="xs" c="dimmed">
            {formatDateTime(run.created_at)}
          </Text>
        </Link>
      ))}
      {result.data?.at(-1)?.next && (
        <Button variant="default" onClick={() => result.setSize(result.size + 1)}>
          {t("Older runs")}
        </Button>
      )}
    </Stack>
  );
  return (
    <Page title={workflow.name} subtitle={workflow.description} actions={actions}>
      <Overview workflow={workflow} status={status} />
      {result.data && result.error ? (
        <Text role="alert" data-tone="warn">
          {t("These runs may be out of date. {reason}", { reason: describeError(result.error) })}
        </Text>
      ) : (
        !result.error && <StatusError error={error} />
      )}
      <Async result={result}>
        {() =>
          current ? (
            <div className="runs">
              <RunView workflow={workflow} id={current} mine={mine} />
              {history}
            </div>
          ) : (
            <Empty icon={Play} title={t("No runs yet")}>
              {t("Each run appears here, step by step.")}
            </Empty>
          )
        }
      </Async>
      {result.data?.[0]?.skipped?.map(({ reason, count }) => (
        <Text key={reason} size="xs" c="dimmed">
          {t("{reason}: {count, plural, one {# trigger} other {# triggers}} skipped", {
            reason: skipLabel(reason),
            count,
          })}
        </Text>
      ))}
    </Page>
  );
}
