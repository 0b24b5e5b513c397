import useSWR from "swr";
import { parse } from "yaml";
import { type Event, Kind, tagValue } from "../relay/events";
import { get, query } from "../relay/http";

export const runPollMs = 2000;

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

export interface StepResult {
  step_id: string;
  status: string;
  output?: Record<string, unknown>;
  error?: string;
  attempts?: number;
  started_at?: number;
  completed_at?: number;
}

export interface Run {
  id: string;
  /** The ID of the definition's event. */
  version: string;
  trigger: string;
  status: string;
  execution_trace: StepResult[] | null;
  error_message?: string;
  created_at: number;
  completed_at: number | null;
}

function parseDefinition(source: string): Definition {
  try {
    return parse(source, { schema: "failsafe" });
  } catch {
    // The relay has validated the definition, but YAML parsers disagree on edge cases.
    return { name: "Unreadable workflow", trigger: { on: "unknown" }, steps: [] };
  }
}

async function fetchWorkflows(): Promise<Workflow[]> {
  const events = await query({ kinds: [Kind.Workflow] });
  return events.map((event) => ({
    ...parseDefinition(event.content),
    id: tagValue(event, "d"),
    channel: tagValue(event, "h"),
    event,
  }));
}

export const useWorkflows = () => useSWR("workflows", fetchWorkflows);

/** What a workflow's definition does not show. Only its owner sees the secrets. */
export interface WorkflowState {
  suspended: boolean;
  secrets: { name: string; origin: string }[];
}

export const useWorkflowState = (id: string) => useSWR(`workflows/${id}`, get<WorkflowState>);
