// Connects the CardState to the relay and to React.

import { useEffect, useRef } from "react";
import { useShallow } from "zustand/shallow";
import { type Event, Kind } from "../relay/events";
import { query } from "../relay/http";
import { systemClock } from "../relay/timers";
import { CardState, type Loaded } from "./cardState";
import { useFeed } from "./messages";
import { cardsOf, idsOf } from "./quotes";
import type { Scope } from "./timeline";

const state = new CardState({ clock: systemClock, query });
const useStore = state.store;

export const { refresh: refreshCards, receive: updateCards } = state;

/** Holds messages while they are in ids. A longer list loads only its new ones. */
function useHeld(ids: string[], fresh: boolean) {
  const held = useRef(new Set<string>());
  const key = ids.join();
  useEffect(() => {
    const next = new Set(key ? key.split(",") : []);
    for (const id of next) if (!held.current.has(id)) state.hold(id, fresh);
    for (const id of held.current) if (!next.has(id)) state.release(id);
    held.current = next;
  }, [key, fresh]);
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
  useHeld(ids, false);
  return useStore(useShallow((loaded) => ids.map((id) => loaded.get(id))));
}

/** Loads the cards of all rows of a list in one request, although only some rows are rendered. */
export function usePageCards({ channel, thread }: Scope, rows: Event[]) {
  const { annotations, deleted } = useFeed(channel, ({ timeline }) => timeline);
  const editOf = (row: Event) =>
    annotations.get(row.id)?.findLast(({ id, kind }) => kind === Kind.MessageEdit && !deleted.has(id));
  const ids = rows.flatMap((row) => idsOf(cardsOf(row, editOf(row), Boolean(thread))));
  useHeld(ids, true);
}
