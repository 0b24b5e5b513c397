// Changes to a channel's history that no event describes, such as an erasure or a restore (ADR 390).

import { type Event, Kind, tagValue, tagValues } from "../relay/events";
import { spreadMs } from "../relay/pace";
import { isOnline } from "../relay/socket";
import { membershipIn } from "./channels";

export interface Change {
  channel: string;
  /** Whether messages may have appeared. */
  added: boolean;
  /** Whether a person was erased. */
  erased: boolean;
}

/** The size of a channel that the tab has not loaded, such as that of a quoted message. */
const assumedMembers = 100;

/** The changes that wait for their random delay, and those that wait until the tab may fetch. */
const delayed = new Map<string, Change>();
const due = new Map<string, Change>();
const listeners = new Set<(change: Change) => void>();

/** Reports whether the tab may fetch what it already shows. */
export const mayRefresh = () => document.visibilityState === "visible" && isOnline();

/** Calls listener when the tab should fetch what it shows of a channel. It returns a function to stop. */
export function onChange(listener: (change: Change) => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** Reports the changes that are due, if the tab may fetch. */
export function applyChanges() {
  if (!mayRefresh()) return;
  const changes = [...due.values()];
  due.clear();
  for (const change of changes) for (const listener of listeners) listener(change);
}

function merge(changes: Map<string, Change>, { channel, added, erased }: Change) {
  const earlier = changes.get(channel);
  changes.set(channel, {
    channel,
    added: added || Boolean(earlier?.added),
    erased: erased || Boolean(earlier?.erased),
  });
}

/** Applies a live event, if it is the relay's notice of a change. All of a channel's readers get it at once. */
export function receiveChange(event: Event) {
  if (event.kind !== Kind.HistoryChanged) return;
  const channel = tagValue(event, "h");
  const causes = tagValues(event, "cause");
  const isWaiting = delayed.has(channel);
  merge(delayed, { channel, added: causes.includes("added"), erased: causes.includes("erased") });
  if (isWaiting) return;
  const release = () => {
    merge(due, delayed.get(channel) as Change);
    delayed.delete(channel);
    applyChanges();
  };
  setTimeout(release, spreadMs(membershipIn(channel)?.memberCount ?? assumedMembers, true));
}
