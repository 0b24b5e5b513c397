// What is going on in the open channel: typing, huddles and agents' turns. Other channels do without,
// because these events are frequent. All share a subscription, which keeps a reload cheap.

import { create } from "zustand";
import { type Event, Kind, now } from "../relay/events";
import { api } from "../relay/http";
import { subscribe } from "../relay/socket";
import { receiveTyping } from "./messages";
import { usePeople } from "./people";
import { maxHuddleSeconds } from "./timeline";
import { currentTurns, loadTurns, receiveProgress, setTurns } from "./turns";

/** How often unfinished turns are loaded again. No event reports that an agent has gone offline. */
const turnsRefreshMs = 10_000;

const huddleKinds = [Kind.HuddleStarted, Kind.HuddleJoined, Kind.HuddleLeft, Kind.HuddleEnded];

/** The events of recent huddles by channel. An entry is missing until they are loaded. */
export const useHuddleEvents = create<Partial<Record<string, Event[]>>>(() => ({}));

/** Follows a channel's activity, and returns a function to stop. */
export function watchActivity(channel: string) {
  const events = new Map<string, Event>();
  let loaded = false;
  const update = () => useHuddleEvents.setState({ [channel]: [...events.values()] }, true);
  const close = subscribe({
    filters: [
      { kinds: huddleKinds, "#h": [channel], since: now() - maxHuddleSeconds, limit: 500 },
      { kinds: [Kind.TurnProgress, Kind.Typing], "#h": [channel], limit: 0 },
    ],
    onEvent: (event) => {
      if (event.kind === Kind.TurnProgress) return receiveProgress(event);
      if (event.kind === Kind.Typing) return receiveTyping(event);
      events.set(event.id, event);
      if (loaded) update();
    },
    onGap: () => events.clear(),
    onStart: () => {
      loaded = true;
      update();
    },
  });
  return () => {
    close();
    setTurns([]);
    useHuddleEvents.setState({}, true);
  };
}

/** Reports whether the app has shown an agent. Until then, it saves the request for a channel's turns. */
export const useKnowsAgent = () =>
  usePeople(({ profiles }) => Object.values(profiles).some(({ shown }) => shown?.owner));

/** Loads a channel's unfinished turns, keeps them current, and returns a function to stop. */
export function watchTurns(channel: string) {
  let watching = true;
  const fetchList = async () => {
    const { turns } = await api("GET /api/channels/{channel}/turns", { path: { channel } });
    return watching ? turns : currentTurns();
  };
  const load = () => loadTurns(fetchList).catch(console.warn);
  const timer = setInterval(() => currentTurns().length > 0 && !document.hidden && load(), turnsRefreshMs);
  void load();
  return () => {
    watching = false;
    clearInterval(timer);
  };
}
