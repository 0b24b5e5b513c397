import { Anchor, Group, Stack, Text, UnstyledButton } from "@mantine/core";
import { Check, ChevronDown, ChevronRight, X } from "lucide-react";
import { type ReactNode, useState } from "react";
import { Link } from "wouter";
import { type AgentRequest, ToolCall, toolName } from "../../agents/ToolCall";
import { t, tRich } from "../../i18n";
import { type Event, isHex32, Kind, parseObject, tagValue } from "../../relay/events";
import type { Approval as ApprovalRecord } from "../../relay/schema";
import { me } from "../../relay/session";
import { publish } from "../../relay/socket";
import { ensureJoined, useChannel } from "../../state/channels";
import { useIsAhead } from "../../state/deadline";
import { useAnnotations } from "../../state/messages";
import { isManager } from "../../state/people";
import { scopeOf } from "../../state/timeline";
import { markSeen } from "../../state/unread";
import { reveal } from "../../text/reveal";
import { ActionButton } from "../../ui/actions";
import { ClickGuard } from "../../ui/ClickGuard";
import { formatDateTime } from "../../ui/format";
import { Name } from "../../ui/people";
import { Status } from "../../ui/states";

/** The content of a kind 46010 event. */
interface ApprovalRequest {
  message: string;
  workflow_id: string;
  /** Unset in older requests. requested_by is empty if no person started the run. */
  workflow_name?: string;
  requested_by?: string;
  run_id: string;
  approver_spec: string;
  expires_at: number;
  /** The agent that asks. The request then describes a tool call, and has no workflow or run. */
  agent?: string;
}

/** A workflow's or an agent's approval request, with its outcome or the buttons to decide it. */
export function ApprovalCard({ request }: { request: Event }) {
  const details: ApprovalRequest = JSON.parse(request.content);
  const channel = tagValue(request, "h");
  const [decision] = useAnnotations(channel, tagValue(request, "d"));
  const [runEnd] = useAnnotations(channel, details.run_id);
  const outcome = decision ?? runEnd;
  const awaitsOwner = details.agent && details.approver_spec !== me();
  const pending = useIsAhead(details.expires_at) && !outcome;
  const call: AgentRequest | undefined = details.agent ? JSON.parse(request.content) : undefined;
  if (call && !pending) return <DecidedCall call={call} outcome={outcome} />;
  const result = readOutcome(outcome);
  return (
    <Stack className="card" gap="xs" mt={6} maw={details.agent ? 720 : 480}>
      <Group justify="space-between">
        {pending ? (
          <Status tone="warn">{t("Approval needed")}</Status>
        ) : (
          <Status tone={result.type === "approved" ? "good" : undefined}>{describeOutcome(result)}</Status>
        )}
        {!details.agent && (
          <Anchor component={Link} size="xs" to={`/workflows/${details.workflow_id}/runs/${details.run_id}`}>
            {t("View run")}
          </Anchor>
        )}
      </Group>
      {details.workflow_name && (
        <Text size="xs" c="dimmed">
          {details.requested_by ? (
            tRich("{workflow}, started by {name}", {
              workflow: <bdi>{details.workflow_name}</bdi>,
              name: <Name pubkey={details.requested_by} />,
            })
          ) : (
            <bdi>{details.workflow_name}</bdi>
          )}
        </Text>
      )}
      {call ? <ToolCall {...call} /> : <Question text={details.message} />}
      {pending && awaitsOwner && (
        <Text size="xs" c="dimmed">
          {tRich("Waiting for {name}, who owns the agent.", {
            name: <Name pubkey={details.approver_spec} />,
          })}
        </Text>
      )}
      {pending && !awaitsOwner && (
        <Decision
          channel={channel}
          approval={{ ...details, approval_ref: tagValue(request, "d") }}
          onDecided={() => call && markSeen(scopeOf(request), request.id)}
        />
      )}
    </Stack>
  );
}

/** What a workflow asks. It is plain text, because Markdown would change or hide the values in it. */
export const Question = ({ text }: { text: string }) => (
  <Text className="unformatted" dir="auto" translate="no" style={{ overflowWrap: "anywhere" }}>
    {reveal(String(text))}
  </Text>
);

/** An agent's request that has ended, as one line that unfolds. */
function DecidedCall({ call, outcome }: { call: AgentRequest; outcome?: Event }) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <UnstyledButton className="fold" aria-expanded={open} onClick={() => setOpen(!open)}>
        <Text span inherit lineClamp={3} style={{ whiteSpace: "normal" }}>
          {describeCall(call, readOutcome(outcome))}
        </Text>
        {open ? <ChevronDown /> : <ChevronRight />}
      </UnstyledButton>
      {open && (
        <Stack className="card" gap="xs" mt={6} maw={720}>
          <ToolCall {...call} />
        </Stack>
      )}
    </>
  );
}

type Outcome = { type: "expired" | "canceled" | "approved" | "denied"; approver?: string };

function readOutcome(event?: Event): Outcome {
  if (!event) return { type: "expired" };
  const { approver, status } = parseObject<{ approver: string; status: string }>(event.content);
  if (!approver) return { type: status === "expired" ? "expired" : "canceled" };
  return { type: event.kind === Kind.ApprovalGranted ? "approved" : "denied", approver };
}

function describeOutcome({ type, approver }: Outcome): ReactNode {
  if (!approver) return type === "expired" ? t("Expired") : t("Canceled");
  const name = <Name pubkey={approver} />;
  return type === "approved" ? tRich("Approved by {name}", { name }) : tRich("Denied by {name}", { name });
}

function describeCall(call: AgentRequest, { type, approver }: Outcome): ReactNode {
  const agent = <Name pubkey={call.agent} />;
  const tool = <bdi>{toolName(call)}</bdi>;
  if (!approver) {
    return type === "expired"
      ? tRich("Expired for {agent}: {tool}", { agent, tool })
      : tRich("Canceled for {agent}: {tool}", { agent, tool });
  }
  const name = <Name pubkey={approver} />;
  return type === "approved"
    ? tRich("Approved by {name} for {agent}: {tool}", { name, agent, tool })
    : tRich("Denied by {name} for {agent}: {tool}", { name, agent, tool });
}

type Approval = Pick<ApprovalRecord, "approval_ref" | "approver_spec" | "expires_at" | "excluded">;

/** Says who can decide, and until when. */
function describeApprovers({ approver_spec: spec, expires_at }: Approval): ReactNode {
  const time = formatDateTime(expires_at);
  if (isHex32(spec)) return tRich("{name} can decide until {time}.", { name: <Name pubkey={spec} />, time });
  const [type, name = "member"] = spec.split(":");
  if (type === "group")
    return t("Any channel member in @{handle} can decide until {time}.", { handle: name, time });
  if (name === "owner") return t("Any channel owner can decide until {time}.", { time });
  if (name === "admin") return t("Any channel admin can decide until {time}.", { time });
  return t("Any channel member can decide until {time}.", { time });
}

interface DecisionProps {
  channel: string;
  approval: Approval;
  onDecided?(): void;
}

/** Reports whether a request is for another person or a higher role. Only the relay knows a group's members for sure. */
const isForOthers = (spec: string, role = "") =>
  isHex32(spec)
    ? spec !== me()
    : (spec === "role:owner" && role !== "owner") || (spec === "role:admin" && !isManager(role));

/** Says who can decide, and offers them Approve and Deny. */
export function Decision({ channel: id, approval, onDecided }: DecisionProps) {
  const channel = useChannel(id);
  const isOwnRequest = approval.excluded?.includes(me());
  const decide = async (kind: number) => {
    await ensureJoined(channel);
    await publish(kind, [["d", approval.approval_ref]]);
    onDecided?.();
  };
  return (
    <>
      <Text size="xs" c="dimmed">
        {describeApprovers(approval)}
        {isOwnRequest && <> {t("You started this run, so someone else must approve it.")}</>}
      </Text>
      {!isForOthers(approval.approver_spec, channel?.role) && (
        <Group key={approval.approval_ref} gap="xs">
          {!isOwnRequest && (
            <ClickGuard>
              <ActionButton
                variant="filled"
                leftSection={<Check />}
                action={() => decide(Kind.GrantApproval)}
              >
                {t("Approve")}
              </ActionButton>
            </ClickGuard>
          )}
          <ClickGuard>
            <ActionButton leftSection={<X />} action={() => decide(Kind.DenyApproval)}>
              {t("Deny")}
            </ActionButton>
          </ClickGuard>
        </Group>
      )}
    </>
  );
}
