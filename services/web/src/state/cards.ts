// Connects the CardState to the relay and to React.

import { useEffect, useRef } from "react";
import { useShallow } from "zustand/shallow";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { subscribe } from "../relay/socket";
import { systemClock } from "../relay/timers";
import { CardState, type Loaded } from "./cardState";
import { receiveChange } from "./changes";
import { isUnavailable, onChannels } from "./channels";
import { isWatched, onChannelEvent, useFeed } from "./messages";
import { cardsOf, idsOf } from "./quotes";
import type { Scope } from "./timeline";

const state = new CardState({ clock: systemClock, query, isWatched });
const useStore = state.store;

export const { refresh: refreshCards, forgetKept: forgetKeptCards } = state;

/** The relay accepts 128 channels in a subscription that also asks for stored events. */
const maxFollowed = 100;
/** How far back a new subscription reads. It covers the changes since the cards were fetched. */
const overlapSeconds = 60;

/** Applies edits and deletions to the cards, also in channels whose other events the tab does not get. */
export function syncCards() {
  onChannelEvent(state.receive);
  onChannels(() => state.forgetKept(isUnavailable));
  let followed = "";
  let close: (() => unknown) | undefined;
  useStore.subscribe((loaded) => {
    const all = [...loaded.values()].map((each) =>
      typeof each === "object" ? tagValue(each.message, "h") : "",
    );
    const channels = [...new Set(all)].filter((id) => id && !isWatched(id)).sort();
    if (channels.join() === followed) return;
    followed = channels.join();
    close?.();
    close = undefined;
    if (channels.length === 0) return;
    const changes = {
      kinds: [Kind.MessageEdit, Kind.Deletion, Kind.DeleteEvent, Kind.HistoryChanged],
      "#h": channels.slice(0, maxFollowed),
    };
    close = subscribe({
      filters: [{ ...changes, limit: 0 }],
      initial: [{ ...changes, since: now() - overlapSeconds, limit: maxFollowed }],
      onEvent: (event) => {
        state.receive(event);
        receiveChange(event);
      },
      onRevoked: () => state.refresh(),
    });
  });
}

/** Holds messages while they are in ids. A longer list loads only its new ones. */
function useHeld(ids: string[]) {
  const held = useRef(new Set<string>());
  const key = ids.join();
  useEffect(() => {
    const next = new Set(key ? key.split(",") : []);
    for (const id of next) if (!held.current.has(id)) state.hold(id);
    for (const id of held.current) if (!next.has(id)) state.release(id);
    held.current = next;
  }, [key]);
  useEffect(
    () => () => {
      for (const id of held.current) state.release(id);
      held.current = new Set();
    },
    [],
  );
}

/** Loads messages as the user, unless their page has done so. An element is undefined until it has loaded. */
export function useSources(ids: string[]): (Loaded | undefined)[] {
  useHeld(ids);
  return useStore(useShallow((loaded) => ids.map((id) => loaded.get(id))));
}

/** Loads the cards of all rows of a list in one request, although only some rows are rendered. */
export function usePageCards({ channel, thread }: Scope, rows: Event[]) {
  const { annotations, deleted } = useFeed(channel, ({ timeline }) => timeline);
  const editOf = (row: Event) =>
    annotations.get(row.id)?.findLast(({ id, kind }) => kind === Kind.MessageEdit && !deleted.has(id));
  const ids = rows.flatMap((row) => idsOf(cardsOf(row, editOf(row), Boolean(thread))));
  useHeld(ids);
}
