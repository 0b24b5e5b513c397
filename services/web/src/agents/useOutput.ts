import useSWR from "swr";
import { api } from "../relay/http";
import type { TurnStatus } from "../relay/schema";
import { me } from "../relay/session";

/** Returns a turn's tool calls, with their output if the relay gives it to the user. Events have only the titles. */
export function useOutput(turn: TurnStatus | undefined, refreshInterval = 0) {
  const id = turn && [turn.asker, turn.owner].includes(me()) && turn.turn;
  const { data, error, isLoading } = useSWR(
    id && ["turn output", id, refreshInterval],
    () => api("GET /api/turns/{turn}/output", { path: { turn: turn?.turn ?? "" } }),
    { refreshInterval, shouldRetryOnError: refreshInterval > 0 },
  );
  const stored = error ? undefined : data;
  const shift = (turn?.omitted ?? 0) - (stored?.omitted ?? 0);
  const tools = turn?.tools?.map((step, i) => ({ ...step, output: stored?.tools?.[i + shift]?.output }));
  return { tools, isLoading, hasOutput: stored !== undefined };
}
