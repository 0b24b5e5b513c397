import { useMemo } from "react";
import useSWRInfinite from "swr/infinite";
import {
  type Event,
  Kind,
  messageKinds,
  oldestFirst,
  type Position,
  parseObject,
  tagValue,
  threadRoot,
} from "../relay/events";
import { query } from "../relay/http";
import { addEvents, useFeed } from "./messages";
import { useOutbox } from "./outbox";
import { usePeople } from "./people";
import { isTopLevel, merge, rowKinds } from "./timeline";

const pageSize = 100;

interface PageKey {
  channel: string;
  thread?: string;
  before?: Position;
}

/** The content of a bounds event. */
interface Bounds {
  next_cursor?: Position | null;
}

function pageFilters({ channel, thread, before }: PageKey): object[] {
  const scope = { "#h": [channel] };
  const page = {
    ...scope,
    limit: pageSize,
    include_aux: true,
    until: before?.created_at,
    before_id: before?.id,
  };
  if (!thread) return [{ ...page, kinds: rowKinds, top_level: true, include_summaries: true }];
  return [
    { ...page, kinds: messageKinds, "#e": [thread], thread_window: true },
    { ...scope, ids: [thread] },
    { ...scope, kinds: [Kind.Edit, Kind.Reaction], "#e": [thread] },
  ];
}

/** Returns the events that end approval requests: decisions, and the ends of their runs. */
function fetchOutcomes(channel: string, requests: Event[]) {
  const scope = { "#h": [channel], since: Math.min(...requests.map((event) => event.created_at)) };
  return query(
    {
      ...scope,
      kinds: [Kind.ApprovalGranted, Kind.ApprovalDenied],
      "#d": requests.map((e) => tagValue(e, "d")),
    },
    { ...scope, kinds: [Kind.RunFailed, Kind.RunCanceled] },
  );
}

/** Adds a page of history to the channel's timeline. */
async function loadPage(key: PageKey): Promise<Bounds> {
  const events = await query(...pageFilters(key));
  const requests = events.filter(({ kind }) => kind === Kind.ApprovalRequested);
  if (requests.length > 0) events.push(...(await fetchOutcomes(key.channel, requests)));
  addEvents(key.channel, events);
  return parseObject<Bounds>(
    events.find(({ kind }) => kind === Kind.WindowBounds || kind === Kind.ThreadBounds)?.content,
  );
}

/** Within one second, a workflow's response goes after the message that may have triggered it. */
function displayOrder(a: Event, b: Event): number {
  const { relayKey } = usePeople.getState();
  return a.created_at - b.created_at || Number(a.pubkey === relayKey) - Number(b.pubkey === relayKey);
}

/** Returns the rows of a watched channel or of one of its threads, including unsent messages. */
export function useHistory(channel: string, thread?: string) {
  const [epoch, stored] = useFeed(channel, (feed) => [feed.epoch, feed.timeline.rows] as const);
  const unsent = useOutbox((outbox) => outbox.events);
  // History is loaded after the subscription has started, so that no event falls between them.
  const pages = useSWRInfinite(
    (_, previous: Bounds | null) =>
      epoch ? { epoch, channel, thread, before: previous?.next_cursor ?? undefined } : null,
    loadPage,
    { revalidateFirstPage: false },
  );
  const oldest = pages.data?.at(-1)?.next_cursor;
  const rows = useMemo(
    () =>
      merge(
        stored,
        unsent.filter((event) => tagValue(event, "h") === channel),
      )
        .filter((row) => (thread ? row.id === thread || threadRoot(row) === thread : isTopLevel(row)))
        .filter((row) => !oldest || oldestFirst(row, oldest) >= 0) // older rows may have gaps
        .sort(displayOrder),
    [stored, unsent, channel, thread, oldest],
  );
  const loadOlder = () => {
    if (oldest && pages.size === pages.data?.length) void pages.setSize(pages.size + 1);
  };
  return { pages, rows, hasOlder: Boolean(oldest), loadOlder };
}
