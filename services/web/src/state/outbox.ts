// Messages stay in local storage until the relay acknowledges them. Resending a signed event is
// idempotent, so a lost acknowledgment or a second tab cannot create a duplicate.

import { create } from "zustand";
import { type Event, Kind, now, oldestFirst, tagValue, threadRoot } from "../relay/events";
import { nonceTag } from "../relay/http";
import { backoffMs, sleep } from "../relay/retry";
import { sign } from "../relay/session";
import { isOnline, onOnline, Rejection, submit } from "../relay/socket";
import { acknowledge, loadedRows } from "./messages";

const keyPrefix = "outbox:";
const maxLeadSeconds = 60;

interface Outbox {
  events: Event[];
  /** The reasons why events were rejected, by event ID. */
  errors: Record<string, Rejection>;
}

function storedEvents(): Event[] {
  return Object.entries(localStorage)
    .filter(([key]) => key.startsWith(keyPrefix))
    .map(([, json]) => JSON.parse(json))
    .sort(oldestFirst);
}

export const useOutbox = create<Outbox>(() => ({ events: [], errors: {} }));

export function discard(event: Event) {
  localStorage.removeItem(keyPrefix + event.id);
  useOutbox.setState({ events: storedEvents() });
}

let sending = false;
let failures = 0;

async function sendNext() {
  const { events, errors } = useOutbox.getState();
  const event = events.find(({ id }) => !errors[id]);
  if (!event || sending || !isOnline()) return;
  sending = true;
  try {
    await submit(event);
    failures = 0;
    acknowledge(event);
    discard(event);
  } catch (error) {
    if (error instanceof Rejection) useOutbox.setState({ errors: { ...errors, [event.id]: error } });
    else await sleep(backoffMs(++failures, error));
  }
  sending = false;
  void sendNext();
}

/** Loads the unsent messages, and sends them whenever the connection is up. */
export function syncOutbox() {
  useOutbox.setState({ events: storedEvents() });
  onOnline(sendNext);
}

/** The outbox and other clients sort by whole seconds, so a quick response must be dated ahead. */
function nextTimestamp(channel: string, thread?: string): number {
  const recent = [...loadedRows(channel, thread).slice(-10), ...useOutbox.getState().events];
  const candidates = recent.map((event) => event.created_at + 1);
  return Math.max(now(), ...candidates.filter((time) => time <= now() + maxLeadSeconds));
}

/** Signs a message and queues it for delivery. */
export async function sendMessage(
  channel: string,
  content: string,
  tags: string[][],
  kind: number = Kind.Chat,
) {
  const event = await sign(
    kind,
    [["h", channel], ...tags, nonceTag()],
    content,
    nextTimestamp(channel, threadRoot({ tags })),
  );
  localStorage.setItem(keyPrefix + event.id, JSON.stringify(event));
  useOutbox.setState({ events: storedEvents() });
  void sendNext();
}

/** Replaces a rejected message with a copy that has the current time. */
export async function resend(event: Event) {
  const tags = event.tags.filter(([name]) => name !== "h" && name !== "nonce");
  await sendMessage(tagValue(event, "h"), event.content, tags, event.kind);
  discard(event);
}
