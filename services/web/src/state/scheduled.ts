// The user's scheduled messages (NIP-SL). The relay keeps them, so all devices and Buzz's apps show one list.

import { create } from "zustand";
import { type Event, Kind, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { keepTrying } from "../relay/retry";
import { me } from "../relay/session";
import { subscribeForever } from "../relay/socket";
import { channelFlag } from "./channelFlags";
import { noSends, retryOf, type Send, sendsOf, withInstruction, withStatus } from "./scheduledSends";

/** The relay keeps at most this many instructions of a user. */
const maxInstructions = 200;

const useEvents = create(() => noSends);

/** False while the list is empty only because the relay has not answered. */
export const useSendsLoaded = create(() => false);

/** The IDs of the failed sends that the user has discarded. The relay has no way to delete one. */
export const dismissed = channelFlag("dismissed-sends", "dismissed");

export const findSend = (id: string) => sendsOf(useEvents.getState()).find((send) => send.id === id);

export function useSends(): Send[] {
  dismissed.useChanges();
  return sendsOf(useEvents()).filter(({ id }) => !dismissed.get(id));
}

/** Shows the stored instructions once their statuses are known, because a failed one looks pending without. */
async function showStored(stored: Event[], relayKey: string) {
  const ids = stored.filter(({ content }) => content).map((event) => tagValue(event, "d"));
  const addresses = [...ids, ...ids.map(retryOf)].map((id) => `${me()}:${id}`);
  const filter = { kinds: [Kind.SendLaterStatus], authors: [relayKey], "#p": [me()], "#d": addresses };
  const statuses = addresses.length > 0 ? await query({ ...filter, limit: addresses.length }) : [];
  useEvents.setState((known) => statuses.reduce(withStatus, stored.reduce(withInstruction, known)));
  useSendsLoaded.setState(true);
}

/** Keeps the list up to date, and calls onFailure for each send that fails from now on. */
export function syncScheduled(relayKey: string, onFailure: () => void) {
  let stored: Event[] | undefined = [];
  subscribeForever({
    filters: [
      { kinds: [Kind.SendLater], authors: [me()], limit: maxInstructions },
      { kinds: [Kind.SendLaterStatus], "#p": [me()], limit: 0 },
    ],
    onEvent: (event) => {
      if (event.kind === Kind.SendLater) {
        if (stored) stored.push(event);
        else useEvents.setState((known) => withInstruction(known, event));
      } else if (event.pubkey === relayKey) {
        useEvents.setState((known) => withStatus(known, event));
        if (["failed", "missed"].includes(tagValue(event, "status"))) onFailure();
      }
    },
    onStart: () => {
      const events = stored ?? [];
      stored = undefined;
      keepTrying(() => showStored(events, relayKey));
    },
    onGap: () => {
      stored = [];
      useSendsLoaded.setState(false);
      useEvents.setState(noSends);
    },
  });
}
