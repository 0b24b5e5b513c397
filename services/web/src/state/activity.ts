// What is going on in the open channel: its members, huddles, agents' turns and typing.
//
// The channel's page says how things stand. Stored changes arrive with the messages, whose subscription has
// started before the page, so that none is missed. Only the frequent, ephemeral events need another.
//
// The status comes with the page, from the same database snapshot, because the cost of a channel
// switch is mostly in its number of calls between the services. A channel that is still loaded needs no page, so
// its status comes with that other subscription.

import { create } from "zustand";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { api } from "../relay/http";
import type { ChannelStatus, HistoryPage, HistoryRequest, Huddle } from "../relay/schema";
import { subscribe } from "../relay/socket";
import { expectMembership, peersIn, refreshChannel } from "./channels";
import { applyHuddleEvent, huddleKinds } from "./huddles";
import { receiveMembership } from "./members";
import { invalidateHistories, isLoaded, noteVersion, onChannelEvent, receiveTyping } from "./messages";
import { confirmStandings } from "./people";
import { currentTurns, loadTurns, receiveProgress, setTurns } from "./turns";

/** How often unfinished turns are loaded again. No event reports that an agent has gone offline. */
const turnsRefreshMs = 10_000;

/** The running huddles of the open channel. The entry is missing until its status has arrived. */
export const useHuddles = create<Partial<Record<string, Huddle[]>>>(() => ({}));

/** The open channel. isCounted reports whether its latest status may include an event that is yet to arrive. */
let open: { channel: string; isCounted(event: Event): boolean } | undefined;
/** The channel of each status that is on its way. */
const awaited = new Set<{ channel: string }>();

function refreshTurns(channel: string) {
  const fetchList = async () => {
    const { turns } = await api("GET /api/channels/{channel}/turns", { path: { channel } });
    return open?.channel === channel ? turns : currentTurns();
  };
  loadTurns(fetchList).catch(console.warn);
}

/** Follows a channel's activity, and returns a function to stop. */
export function watchActivity(channel: string) {
  open = { channel, isCounted: () => false };
  const expected = isLoaded(channel) ? expectStatus(channel) : undefined;
  const onStatus = (status: ChannelStatus | null) => {
    const arrivedAt = now();
    if (status) expected?.apply(status, (event) => event.created_at <= arrivedAt + 1);
    expected?.stop();
    if (status) return;
    invalidateHistories(channel);
    refreshChannel(channel).catch(console.warn); // the user has lost access
  };
  const close = subscribe({
    filters: [{ kinds: [Kind.TurnProgress, Kind.Typing], "#h": [channel], limit: 0 }],
    onEvent: (event) => (event.kind === Kind.Typing ? receiveTyping(event) : receiveProgress(event)),
    onStatus: expected && onStatus,
  });
  const stop = onChannelEvent((event) => {
    if ((tagValue(event, "h") || tagValue(event, "d")) !== channel) return;
    const mayBeCounted = open?.isCounted(event) || [...awaited].some((page) => page.channel === channel);
    receiveMembership(channel, event, mayBeCounted);
    const huddles = useHuddles.getState()[channel];
    if (huddles && huddleKinds.includes(event.kind))
      useHuddles.setState({ [channel]: applyHuddleEvent(huddles, event) });
  });
  const timer = setInterval(
    () => currentTurns().length > 0 && !document.hidden && refreshTurns(channel),
    turnsRefreshMs,
  );
  return () => {
    close();
    expected?.stop();
    stop();
    clearInterval(timer);
    open = undefined;
    setTurns([]);
    useHuddles.setState({}, true);
  };
}

/** Prepares for a status that is about to be requested. The live events until it arrives can be newer. */
function expectStatus(channel: string) {
  const request = { channel };
  const received: Event[] = [];
  const stopListening = onChannelEvent((event) => tagValue(event, "h") === channel && received.push(event));
  const applyMembership = expectMembership(channel);
  awaited.add(request);
  return {
    apply(status: ChannelStatus, isCounted?: (event: Event) => boolean) {
      if (!awaited.has(request)) return;
      noteVersion(channel, status.version);
      applyMembership(status);
      if (open?.channel !== channel) return;
      open.isCounted = isCounted ?? open.isCounted;
      useHuddles.setState({ [channel]: received.reduce(applyHuddleEvent, status.huddles ?? []) });
      if (status.has_turns) refreshTurns(channel);
      confirmStandings(peersIn(channel), status);
    },
    stop() {
      stopListening();
      awaited.delete(request);
    },
  };
}

/** Fetches a page of a watched channel, and applies the channel's status in it. */
export async function fetchHistory(body: HistoryRequest): Promise<HistoryPage> {
  if (body.before || body.after) return api("POST /api/history", { body });
  const expected = expectStatus(body.channel);
  try {
    const page = await api("POST /api/history", { body });
    const ids = new Set(page.messages.map(({ id }) => id));
    if (page.channel) expected.apply(page.channel, body.thread ? undefined : ({ id }) => ids.has(id));
    return page;
  } finally {
    expected.stop();
  }
}
