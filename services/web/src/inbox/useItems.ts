// Keeps the inbox's messages up to date. A new mention is drawn from its live event, without a request.

import { useEffect, useEffectEvent, useMemo, useRef, useState } from "react";
import useSWR from "swr";
import { type Event, Kind, messageKinds, parseObject, tagValue } from "../relay/events";
import { paced } from "../relay/pace";
import { type Change, onChange } from "../state/changes";
import { isUnavailable, onChannels } from "../state/channels";
import { onChannelEvent, watchChannelsOf } from "../state/messages";
import { deletedBy, huddleOf, scopeOf } from "../state/timeline";
import { confirmThreads, unreadIn, useUnreadLoaded } from "../state/unread";
import { fetchItems, type Items, isMention, maxRecent } from "./items";

/** An older live message is fetched if the inbox still lists it. */
const maxLive = 500;
/** After this many edits and deletions, the inbox is fetched instead of remembering more. */
const maxChanged = 5000;

/** Reports whether a live event is a mention. The previews of unread messages load their own. */
function isListed(event: Event): boolean {
  if (!messageKinds.includes(event.kind)) return false;
  return isMention(event) || Boolean(unreadIn(scopeOf(event))?.mentionIds.includes(event.id));
}

/** Returns the IDs of what an event edits, deletes or ends. */
function targetsOf(event: Event): string[] {
  switch (event.kind) {
    case Kind.MessageEdit:
      return [tagValue(event, "e")];
    case Kind.ApprovalGranted:
    case Kind.ApprovalDenied:
      return [tagValue(event, "d")];
    case Kind.WorkflowFailed:
    case Kind.WorkflowCanceled:
      return [tagValue(event, "run")];
    case Kind.HuddleEnded:
      return [huddleOf(event)];
    default:
      return deletedBy(event);
  }
}

/** Returns the IDs by which targetsOf can refer to a message or an edit. */
function idsOf(event: Event): unknown[] {
  if (event.kind === Kind.HuddleStarted) return [event.id, huddleOf(event)];
  if (event.kind !== Kind.ApprovalRequested) return [event.id];
  return [event.id, tagValue(event, "d"), parseObject(event.content).run_id];
}

/** Adds live messages, which are newest first. */
function withLive(items: Items, live: Event[]): Items {
  const added = live.filter(({ id }) => !items.messages.has(id));
  const mentions = [...added.filter(isMention), ...items.mentions];
  return {
    ...items,
    messages: new Map([...added.map((event) => [event.id, event] as const), ...items.messages]),
    mentions: mentions.slice(0, Math.max(maxRecent, items.mentions.length)),
  };
}

/** Returns the result of fetchItems in the form of an SWR result, and keeps it up to date. */
export function useItems(ids: string[]) {
  const [live, setLive] = useState<Event[]>([]);
  const latest = useRef({ ids, live });
  latest.current = { ids, live };
  /** The targets of the events since the latest request. Its response can be older than those. */
  const changed = useRef(new Set<string>());
  const load = async () => {
    const { ids, live } = latest.current;
    // The response replaces the live messages from before the request, which may have been erased.
    const replaced = new Set(live.map(({ id }) => id));
    changed.current = new Set();
    return { items: await fetchItems(ids), asked: new Set(ids), replaced };
  };
  const isLoaded = useUnreadLoaded();
  // The key keeps the first IDs, so that only the queue decides when to fetch.
  const key = useMemo(() => isLoaded && ["inbox", ...latest.current.ids.toSorted()], [isLoaded]);
  // The default comparison takes all maps for equal.
  const { data, error, isValidating, mutate } = useSWR(key, load, {
    revalidateOnFocus: false,
    compare: Object.is,
  });
  const reloads = useMemo(() => paced(() => mutate()), [mutate]);
  const items = useMemo(() => {
    const newer = live.filter(({ id }) => !data?.replaced.has(id));
    return data && withLive(data.items, newer);
  }, [data, live]);

  const shown = [...(items?.messages.values() ?? []), ...(items?.edits.values() ?? [])];
  const isChanged = (event: Event) => idsOf(event).some((id) => changed.current.has(String(id)));
  const isMissing = (id: string) => !data?.asked.has(id) && !items?.messages.has(id);
  const check = useEffectEvent(() => {
    if (!data || error || isValidating) return;
    if (changed.current.size > maxChanged || shown.some(isChanged) || ids.some(isMissing)) reloads.add();
  });
  const checkAccess = useEffectEvent(() => {
    if (shown.some((event) => isUnavailable(tagValue(event, "h")))) reloads.add();
  });
  const applyChange = useEffectEvent(({ channel, added }: Change) => {
    confirmThreads();
    if (added || isValidating || shown.some((event) => tagValue(event, "h") === channel)) reloads.add();
  });
  useEffect(() => check());
  useEffect(() => {
    confirmThreads();
    return onChange((change) => applyChange(change));
  }, []);
  // A mention can be in a channel that the user has not joined.
  useEffect(() => watchChannelsOf([...(data?.items.messages.values() ?? [])]), [data]);
  useEffect(() => onChannels(() => checkAccess()), []);
  useEffect(
    () =>
      onChannelEvent((event) => {
        if (isListed(event))
          setLive((others) => [event, ...others.filter(({ id }) => id !== event.id)].slice(0, maxLive));
        for (const id of targetsOf(event)) changed.current.add(id);
        check();
      }),
    [],
  );
  return { data: items, error, isValidating: isValidating || ids.some(isMissing), mutate };
}
