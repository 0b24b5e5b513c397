import { Button, Checkbox, Group, SegmentedControl, Stack, Text, TextInput } from "@mantine/core";
import { ShieldCheck } from "lucide-react";
import { useState } from "react";
import useSWR from "swr";
import { MessageBody } from "../chat/message/Message";
import { reportTypes } from "../chat/message/reportTypes";
import { t, tContext, tRich } from "../i18n";
import { type Event, isHex32, Kind, oldestFirst, tagValue } from "../relay/events";
import { api, query, useApi } from "../relay/http";
import type { Report, Restriction } from "../relay/schema";
import { publish } from "../relay/socket";
import { ActionButton, openForm, showWarning } from "../ui/actions";
import { ChannelLabel } from "../ui/ChannelLabel";
import { ClickGuard } from "../ui/ClickGuard";
import { DataTable } from "../ui/DataTable";
import { describeError, formatDateTime, humanize } from "../ui/format";
import { Page } from "../ui/layout";
import { Outdated } from "../ui/Outdated";
import { Author, Name, Person } from "../ui/people";
import { Async, Empty, Status } from "../ui/states";
import { describeBan } from "./ban";
import { refreshOpenReports } from "./openReports";

/** A report with the reported message and its latest edit, if the moderator can read them. */
interface Case extends Report {
  message?: Event;
  edit?: Event;
  /** The key in the report's p tag. It counts only if the report names no event. */
  accused?: string;
}

const actions = () => [
  { action: "delete", label: t("Delete content"), question: t("Delete content?") },
  { action: "timeout", label: t("Time out for a day"), question: t("Time out for a day?") },
  { action: "ban", label: t("Ban author"), question: t("Ban author?") },
];

const outcomes = () =>
  new Map<string | undefined, string>([
    ["delete", t("The content was deleted.")],
    ["kick", t("The author was removed.")],
    ["timeout", t("The author was timed out.")],
    ["ban", t("The author was banned.")],
  ]);

const awaitsDecision = ({ status }: Report) => ["open", "escalated"].includes(status);

const typeLabel = (type: string) => reportTypes()[type] ?? humanize(type);

function describeReporter({ reporter_pubkey, channel_id }: Report) {
  const name = <Name pubkey={reporter_pubkey} />;
  if (!channel_id) return tRich("Reported by {name}", { name });
  return tRich("Reported by {name} in {channel}", { name, channel: <ChannelLabel id={channel_id} /> });
}

function describeDecision(status: string, moderator: string) {
  const name = <Name pubkey={moderator} />;
  if (status === "resolved") return tRich("Resolved by {name}.", { name });
  if (status === "dismissed") return tRich("Dismissed by {name}.", { name });
  if (status === "escalated") return tRich("Escalated by {name}.", { name });
  return tRich("{status} by {name}.", { status: humanize(status), name });
}

export function Moderation() {
  const [tab, setTab] = useState("open");
  return (
    <Page title={t("Moderation")}>
      <Group>
        <SegmentedControl
          aria-label={tContext("noun", "View")}
          data={[
            { value: "open", label: t("Open reports") },
            { value: "all", label: t("All reports") },
            { value: "timeouts", label: t("Timeouts") },
          ]}
          value={tab}
          onChange={setTab}
        />
      </Group>
      {tab === "timeouts" ? <Timeouts /> : <Reports status={tab === "open" ? "open" : ""} />}
    </Page>
  );
}

async function fetchCases([, status]: [string, string]): Promise<Case[]> {
  const reports = await api("GET /moderation/reports", { query: { status } });
  const ids = reports.map(({ target }) => target).filter(isHex32);
  const filters = [{ ids }, { kinds: [Kind.MessageEdit], "#e": ids }, { ids: reports.map(({ id }) => id) }];
  const events = ids.length > 0 ? (await query(...filters)).sort(oldestFirst) : [];
  return reports.map((report) => ({
    ...report,
    message: events.find(({ id }) => id === report.target),
    accused: events.filter(({ id }) => id === report.id).map((event) => tagValue(event, "p"))[0],
    edit: events.findLast(
      (event) => event.kind === Kind.MessageEdit && tagValue(event, "e") === report.target,
    ),
  }));
}

function Reports({ status }: { status: string }) {
  const result = useSWR(["cases", status], fetchCases, {
    refreshInterval: 15_000,
    onSuccess: refreshOpenReports,
  });
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>
        {(cases) =>
          cases.length === 0 ? (
            <Empty icon={ShieldCheck} title={t("All clear")}>
              {t("Messages that members report appear here.")}
            </Empty>
          ) : (
            cases.map((report) => <ReportCard key={report.id} report={report} onChange={result.mutate} />)
          )
        }
      </Async>
    </>
  );
}

function ReportCard({ report, onChange }: { report: Case; onChange(): Promise<Case[] | undefined> }) {
  const resolve = async (status: string, action: string, reason = "") => {
    await publish(Kind.ResolveReport, [
      ["report", report.id],
      ["status", status],
      ["action", action],
      ["reason", reason],
    ]);
    await onChange();
  };
  // The relay lets a decision replace an earlier one, which would record a sanction as dismissed.
  const dismiss = async () => {
    const cases = await onChange();
    if (!cases?.some((other) => other.id === report.id && awaitsDecision(other)))
      throw new Error(t("This report has already been decided."));
    await resolve("dismissed", "dismiss");
  };
  const isOpen = awaitsDecision(report);
  const hasContent = report.target_kind !== "pubkey";
  // A deletion can follow a sanction, but not the reverse: the relay takes the author from the message.
  const offered = actions().filter(({ action }) =>
    action === "delete"
      ? hasContent && (isOpen || (Boolean(report.message) && report.status === "resolved"))
      : isOpen,
  );
  const confirm = (action: string, title: string) =>
    openForm({
      title,
      body: (
        <>
          {action !== "delete" && <Sanctioned {...report} />}
          {action === "ban" && <Text>{describeBan()}</Text>}
          {action === "delete" && isOpen && (
            <Text>
              {t("This closes the report. To also ban or time out the author, choose that instead.")}
            </Text>
          )}
          <TextInput name="reason" label={t("Reason")} data-autofocus />
          {action !== "delete" && hasContent && (
            <Checkbox name="delete" label={t("Also delete the content")} />
          )}
        </>
      ),
      submit: t("Confirm"),
      destructive: true,
      onSubmit: async (field) => {
        await resolve("resolved", action, field("reason"));
        if (!field("delete")) return;
        await resolve("resolved", "delete", field("reason")).catch((error) =>
          showWarning(
            t("{outcome} The content was not deleted: {reason}", {
              outcome: outcomes().get(action),
              reason: describeError(error),
            }),
          ),
        );
      },
    });
  return (
    <Stack className="card" gap="sm">
      <Group gap="xs">
        <Status tone="bad">{typeLabel(report.report_type)}</Status>
        <Text>{describeReporter(report)}</Text>
        <Text size="xs" c="dimmed">
          {formatDateTime(report.created_at)}
        </Text>
      </Group>
      {report.note && <Text c="dimmed">“{report.note}”</Text>}
      <Stack className="card" gap={6} bg="var(--subtle)">
        <Target {...report} />
      </Stack>
      {report.resolved_by && (
        <Text c="dimmed">
          {describeDecision(report.status, report.resolved_by)} {outcomes().get(report.action)}
        </Text>
      )}
      {offered.length > 0 && (
        <Group gap="xs">
          {offered.map(({ action, label, question }) => (
            <Button key={action} size="xs" variant="default" onClick={() => confirm(action, question)}>
              {label}
            </Button>
          ))}
          {isOpen && (
            <ClickGuard>
              <ActionButton action={dismiss}>{tContext("a report", "Dismiss")}</ActionButton>
            </ClickGuard>
          )}
        </Group>
      )}
    </Stack>
  );
}

/** Says whom a ban or a timeout will affect. The relay alone knows who wrote a message that is not shown. */
function Sanctioned({ target_kind, message, accused }: Case) {
  const person = target_kind === "event" ? message?.pubkey : accused;
  return person ? <Person pubkey={person} /> : null;
}

function Target({ target, target_kind, message, edit }: Case) {
  if (target_kind === "pubkey") return <Person pubkey={target} />;
  if (target_kind === "blob")
    return <Text title={target}>{t("An uploaded file ({hash})", { hash: target.slice(0, 8) })}</Text>;
  if (!message)
    return <Text c="dimmed">{t("The message was deleted, or is in a channel that you cannot read.")}</Text>;
  return (
    <>
      <Author message={message} />
      <MessageBody event={message} />
      {edit && <MessageBody event={message} edit={edit} />}
    </>
  );
}

function Timeouts() {
  const result = useApi("GET /moderation/restricted", { query: { limit: 500 } });
  const lift = async ({ pubkey }: Restriction) => {
    await publish(Kind.Untimeout, [["p", pubkey]]);
    await result.mutate();
  };
  const rows = result.data?.filter(({ muted_until }) => muted_until) ?? [];
  return (
    <>
      <Outdated result={result} />
      <Async result={result}>
        {() =>
          rows.length === 0 ? (
            <Empty icon={ShieldCheck} title={t("No timeouts")} />
          ) : (
            <DataTable
              rows={rows}
              rowKey={({ pubkey }) => pubkey}
              columns={{
                [t("Name")]: ({ pubkey }) => <Person pubkey={pubkey} />,
                [t("Ends")]: ({ muted_until }) => muted_until && formatDateTime(muted_until),
                [t("Reason")]: ({ mute_reason }) => mute_reason,
              }}
              actions={(row) => <ActionButton action={() => lift(row)}>{t("Lift")}</ActionButton>}
            />
          )
        }
      </Async>
    </>
  );
}
