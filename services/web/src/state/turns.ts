// The turns that agents are working on in the open channel. Progress is ephemeral, so nothing is loaded.

import { create } from "zustand";
import { useShallow } from "zustand/shallow";
import { type Event, parseObject, tagValue } from "../relay/events";

/** A harness reports every 2 seconds. After this much silence, it or the last event is taken for lost. */
export const turnTimeoutMs = 15_000;

/** An entry of a plan, or a tool call. */
export interface Step {
  title: string;
  status: string;
}

/** The latest progress event of a turn. See TurnStatus in pkg/api. */
export interface Turn {
  /** The event's author. The content cannot speak for another key. */
  agent: string;
  thread: string;
  turn: string;
  asker: string;
  plan: Step[];
  tools: Step[];
  text: string;
  done: boolean;
}

/** An agent has one turn at a time in a thread, so the key is the agent and the thread. */
const useStore = create<Record<string, Turn>>(() => ({}));

const asText = (value: unknown) => (typeof value === "string" ? value : "");

const asSteps = (value: unknown): Step[] =>
  Array.isArray(value)
    ? value.map((step) => ({ title: asText(step?.title), status: asText(step?.status) }))
    : [];

/** Applies a progress event. */
export function receiveProgress(event: Event) {
  const content = parseObject(event.content);
  const next: Turn = {
    agent: event.pubkey,
    thread: tagValue(event, "e"),
    turn: asText(content.turn),
    asker: asText(content.asker),
    plan: asSteps(content.plan),
    tools: asSteps(content.tools),
    text: asText(content.text),
    done: content.done === true,
  };
  const key = `${next.agent} ${next.thread}`;
  const last = useStore.getState()[key];
  // Ephemeral events can overtake each other.
  if (last && (last.turn === next.turn ? last.done : next.done)) return;
  useStore.setState({ [key]: next });
  setTimeout(() => {
    const { [key]: latest, ...others } = useStore.getState();
    if (latest === next) useStore.setState(others, true);
  }, turnTimeoutMs);
}

/** Returns the running turns of a thread. */
export const turnsIn = (thread: string) =>
  Object.values(useStore.getState()).filter((turn) => turn.thread === thread && !turn.done);

export const useTurns = (thread: string) => useStore(useShallow(() => turnsIn(thread)));
