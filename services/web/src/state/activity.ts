// What is going on in the open channel: huddles and agents' turns. Other channels do without, because
// these events are frequent. Both share a subscription, which keeps a reload cheap.

import { create } from "zustand";
import { type Event, Kind, now } from "../relay/events";
import { subscribe } from "../relay/socket";
import { maxHuddleSeconds } from "./timeline";
import { receiveProgress } from "./turns";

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
      { kinds: [Kind.TurnProgress], "#h": [channel], limit: 0 },
    ],
    onEvent: (event) => {
      if (event.kind === Kind.TurnProgress) return receiveProgress(event);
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
    useHuddleEvents.setState({}, true);
  };
}
