// The content of one channel as immutable data. Events can be applied repeatedly and in any order.

import {
  type Event,
  Kind,
  messageKinds,
  oldestFirst,
  parseObject,
  tagValue,
  tagValues,
  threadRoot,
} from "../relay/events";

/** Kinds that are shown as rows. */
export const rowKinds = [...messageKinds, Kind.ApprovalRequested];

export interface Timeline {
  /** Messages, replies and approval requests, oldest first. */
  rows: Event[];
  /** Reactions, edits, thread summaries and approval outcomes by their target, oldest first. */
  annotations: ReadonlyMap<string, Event[]>;
  deleted: ReadonlySet<string>;
}

export const emptyTimeline: Timeline = { rows: [], annotations: new Map(), deleted: new Set() };

/** Returns the events of both lists without duplicates, oldest first. */
export function merge(a: Event[], b: Event[]): Event[] {
  return [...a, ...b].sort(oldestFirst).filter((event, i, all) => event.id !== all[i - 1]?.id);
}

/** Reports whether a row belongs in the channel's main view. */
export const isTopLevel = (row: Event) => !threadRoot(row) || tagValue(row, "broadcast") === "1";

function targetOf(event: Event): string | undefined {
  switch (event.kind) {
    case Kind.Reaction:
      return tagValues(event, "e").at(-1);
    case Kind.Edit:
      return tagValue(event, "e");
    case Kind.ThreadSummary: // a pin list has the same kind but no h tag
      return tagValue(event, "h") ? tagValue(event, "e") : undefined;
    case Kind.ApprovalGranted:
    case Kind.ApprovalDenied:
      return tagValue(event, "d");
    case Kind.RunFailed:
    case Kind.RunCanceled:
      return tagValue(event, "run");
  }
}

function deletedBy(event: Event): string[] {
  if (event.kind === Kind.Deletion || event.kind === Kind.RemoveMessage) return tagValues(event, "e");
  if (event.kind !== Kind.SystemMessage) return [];
  const { type, target_event_id: id } = parseObject<Record<string, string>>(event.content);
  return type === "message_deleted" && id ? [id] : [];
}

/** Adds events to a timeline. The relay has already authorized edits and deletions. */
export function applyEvents(timeline: Timeline, events: Event[]): Timeline {
  const deleted = new Set(timeline.deleted);
  const annotations = new Map(timeline.annotations);
  for (const event of events) {
    const target = targetOf(event);
    if (target) annotations.set(target, merge(annotations.get(target) ?? [], [event]));
    for (const id of deletedBy(event)) deleted.add(id);
  }
  const rows = merge(
    timeline.rows,
    events.filter((event) => rowKinds.includes(event.kind)),
  );
  return { rows: rows.filter((row) => !deleted.has(row.id)), annotations, deleted };
}
