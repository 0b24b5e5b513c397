import { useEffect } from "react";
import useSWR, { mutate } from "swr";
import { parse } from "yaml";
import { t } from "../i18n";
import { type Event, Kind, tagValue } from "../relay/events";
import { api, query, useApi } from "../relay/http";
import { paced } from "../relay/pace";
import type { WorkflowStatus } from "../relay/schema";
import { subscribe } from "../relay/socket";
import { useProfile } from "../state/people";

export const runPollMs = 2000;
const statusPollMs = 15_000;
const maxStatusesPerRequest = 100;

/** The fields of a definition that the app displays. All scalars are strings. */
interface Definition {
  name: string;
  description?: string;
  enabled?: string;
  trigger: { on: string };
  steps: { id: string; name?: string; action?: string }[];
}

export interface Workflow extends Definition {
  id: string;
  channel: string;
  event: Event;
}

export function parseDefinition(source: string): Definition {
  try {
    return parse(source, { schema: "failsafe" });
  } catch {
    // The relay has validated the definition, but YAML parsers disagree on edge cases.
    return { name: t("Unreadable workflow"), trigger: { on: "unknown" }, steps: [] };
  }
}

async function fetchWorkflows(filter = {}): Promise<Workflow[]> {
  const events = await query({ kinds: [Kind.Workflow], ...filter });
  return events.map((event) => ({
    ...parseDefinition(event.content),
    id: tagValue(event, "d"),
    channel: tagValue(event, "h"),
    event,
  }));
}

/** Returns the current version of a workflow, or undefined if it has been deleted. */
export async function fetchLatest({ id, channel }: Workflow): Promise<Event | undefined> {
  const [latest] = await fetchWorkflows({ "#d": [id], "#h": [channel] });
  return latest?.event;
}

const reloads = paced(() => reloadWorkflows());

/** Loads the workflows, and follows the saves in their channels. */
export function useWorkflows() {
  const result = useSWR("workflows", () => fetchWorkflows());
  const channels = [...new Set(result.data?.map(({ channel }) => channel))].sort().join(" ");
  useEffect(() => {
    if (!channels) return;
    const close = subscribe({
      filters: [{ kinds: [Kind.Workflow], "#h": channels.split(" "), limit: 0 }],
      onEvent: () => reloads.add(),
      onGap: () => reloads.add(),
      outlivesChannels: true,
    });
    return () => void close();
  }, [channels]);
  return result;
}

async function fetchStatuses([, ...ids]: string[]) {
  const statuses: WorkflowStatus[] = [];
  while (ids.length > 0) {
    const id = ids.splice(0, maxStatusesPerRequest);
    statuses.push(...(await api("GET /api/workflow-statuses", { query: { id } })).statuses);
  }
  return statuses;
}

/** Loads whether and when some workflows run. */
export function useStatuses(workflows: Workflow[]) {
  const key = ["workflow statuses", ...workflows.map(({ id }) => id)];
  const { data, error } = useSWR(key, fetchStatuses, { refreshInterval: statusPollMs, dedupingInterval: 0 });
  const statusOf = ({ id, channel }: Workflow) =>
    data?.find((status) => status.id === id && status.channel === channel);
  return { statusOf, error };
}

/** Loads the workflows and their statuses again. */
export const reloadWorkflows = () =>
  mutate((key) => key === "workflows" || (Array.isArray(key) && key[0] === "workflow statuses"));

/** Why a workflow starts no runs. An admin has disabled it, whereas its definition turns it off. */
export type Stop = "bot" | "revoked" | "disabled" | "access" | "off";

export function useStop({ enabled, event }: Workflow, status?: WorkflowStatus): Stop | undefined {
  // A deleted bot keeps its profile, but the relay no longer calls it a bot.
  const { bot, shown } = useProfile(event.pubkey);
  // Losing all access also revokes the owner's sessions, and such an owner cannot save the workflow again.
  if (status?.revoked && status.owner_lacks_access) return bot && !shown?.bot ? "bot" : "access";
  if (status?.revoked) return "revoked";
  if (status?.disabled) return "disabled";
  if (status?.owner_lacks_access) return "access";
  return enabled?.toLowerCase() === "false" ? "off" : undefined;
}

/** Reports whether the relay has generated a secret for the workflow. */
export const hasSecrets = ({ trigger, steps }: Definition) =>
  trigger.on.toLowerCase() === "webhook" ||
  steps.some(({ action }) => action?.toLowerCase() === "call_webhook");

/** Loads what a workflow's definition does not show. Only its owner sees the secrets. */
export const useWorkflowState = (id: string) => useApi("GET /workflows/{id}", { path: { id } });
