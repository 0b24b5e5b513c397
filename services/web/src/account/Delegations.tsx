import { Checkbox, Text, Title } from "@mantine/core";
import { api } from "../relay/http";
import type { Delegation } from "../relay/schema";
import { ActionButton } from "../ui/actions";
import { DataTable } from "../ui/DataTable";
import { Status } from "../ui/states";

const typeLabels: Record<string, string> = {
  token: "API token",
  assistant: "Assistant",
  agent: "Agent",
  workflow: "Workflow",
  webhook: "Webhook",
  invite: "Invite for a new",
  channel_invite: "Invite code",
  email: "Email to",
};

const cautions: Record<string, string> = {
  agent:
    "A hosted agent then needs a new token, and loses its instructions and its list of who may prompt it.",
  workflow: "Secrets that a revoked session has set must be set again.",
};

function describe({ type, id, name, channel_name }: Delegation) {
  const label = `${typeLabels[type] ?? type} ${name || id.slice(0, 8)}`;
  return channel_name ? `${label} in #${channel_name}` : label;
}

export const keyOf = ({ type, id }: Delegation) => `${type}/${id}`;

/** Gives a delegation to this browser's session, which resumes it if it is suspended. */
export const keep = ({ type, id }: Delegation) =>
  api("PUT /api/delegations/{type}/{id}", { path: { type, id } });

/** Says what a revocation will stop, with a checkbox named keyOf for each thing that can be kept. */
export function KeepChoices({ all, delegations }: { all: boolean; delegations: Delegation[] }) {
  // An agent is listed once for each session that has changed it.
  const distinct = new Map(delegations.map((delegation) => [keyOf(delegation), delegation]));
  return (
    <>
      <Text>
        {all
          ? "All your other devices, API tokens and assistants lose access at once."
          : "It loses access at once, and so do the devices that were added from there."}
      </Text>
      {distinct.size > 0 && (
        <Text>
          Select what you recognize and want to keep. Other tokens, assistants and agents end for good. The
          rest is suspended, and you can still keep it later.
        </Text>
      )}
      {delegations.some(({ type }) => type === "agent" || type === "workflow") && (
        <Text>A thief may have changed an agent or workflow. Check it, and replace its secrets.</Text>
      )}
      {[...distinct].map(([key, delegation]) => (
        <Checkbox key={key} name={key} label={describe(delegation)} description={cautions[delegation.type]} />
      ))}
    </>
  );
}

interface Props {
  delegations: Delegation[];
  /** The IDs of the sessions that are still signed in. */
  sessions: string[];
  onKept(): Promise<unknown>;
  revoke(title: string, session: string): Promise<void>;
}

/** What the user's sessions have made. A session that has signed out can be revoked only here. */
export function Delegations({ delegations, sessions, onKept, revoke }: Props) {
  if (delegations.length === 0) return null;
  const actions = (delegation: Delegation) => {
    const { suspended, made_by, device } = delegation;
    if (suspended) return <ActionButton action={() => keep(delegation).then(onKept)}>Keep</ActionButton>;
    if (sessions.includes(made_by)) return null;
    return (
      <ActionButton action={() => revoke(`Revoke ${device ?? "that session"}?`, made_by)}>
        Revoke its session
      </ActionButton>
    );
  };
  return (
    <>
      <Title order={2} size="h4">
        Made from your sessions
      </Title>
      <Text>
        These keep working after you sign out. Revoking a session suspends what it made or last changed, so
        check a suspended item before you keep it.
      </Text>
      <DataTable
        rows={delegations}
        rowKey={(delegation) => `${keyOf(delegation)}/${delegation.made_by}`}
        columns={{
          Item: describe,
          "Made from": ({ suspended, device }) => (suspended ? "A revoked session" : device),
          State: ({ suspended }) => (suspended ? <Status tone="bad">Suspended</Status> : "Active"),
          Actions: actions,
        }}
      />
    </>
  );
}
