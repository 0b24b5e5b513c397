// The unfinished turns of agents in the open channel. The relay's list is the truth, and progress events
// update it between loads.

import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import type { Event } from "../relay/events";
import type { TurnStatus } from "../relay/schema";

/** The number of ended turns that are remembered, so that a late event cannot revive them. */
const maxEnded = 200;

const useStore = create<{ turns: TurnStatus[] }>(() => ({ turns: [] }));
let ended: string[] = [];

const keyOf = ({ agent, prompt }: TurnStatus) => `${agent} ${prompt}`;
const hasEnded = ({ state }: TurnStatus) => ["done", "failed", "stopped"].includes(state);

export const isRunning = ({ state }: TurnStatus) => state === "working" || state === "waiting";

export const currentTurns = () => useStore.getState().turns;

/** Sets the turns. Of several with one agent and prompt, the last applies at the position of the first. */
export function setTurns(turns: TurnStatus[]) {
  const distinct = new Map(turns.map((turn) => [keyOf(turn), turn]));
  useStore.setState({ turns: [...distinct.values()].filter((turn) => !ended.includes(keyOf(turn))) });
}

/** Applies a progress event. Only the relay can publish one. */
export function receiveProgress(event: Event) {
  const turn: TurnStatus = JSON.parse(event.content);
  if (hasEnded(turn)) ended = [...ended, keyOf(turn)].slice(-maxEnded);
  setTurns([...currentTurns(), turn]);
}

/** Replaces the turns with a list from the relay, except for those that report progress while it loads. */
export async function loadTurns(fetchList: () => Promise<TurnStatus[]>) {
  const before = currentTurns();
  const list = await fetchList();
  setTurns([...list, ...currentTurns().filter((turn) => !before.includes(turn))]);
}

/** Returns each agent's oldest turn in a thread. Without a thread, it does so for the whole channel. */
export const useTurns = (thread?: string) =>
  useStore(
    useShallow(({ turns }) =>
      turns
        .filter((turn) => !thread || turn.thread === thread)
        .filter((turn, i, all) => all.findIndex(({ agent }) => agent === turn.agent) === i),
    ),
  );
