import { useEffect, useReducer } from "react";
import { now } from "../relay/events";

/** A timer cannot wait for much longer. */
const maxTimerSeconds = 24 * 86_400;

/** Reports whether a time in Unix seconds has yet to come, and renders again when it has. */
export function useIsAhead(time: number): boolean {
  const [, render] = useReducer((count) => count + 1, 0);
  const isAhead = time > now();
  useEffect(() => {
    if (!isAhead) return;
    const timer = setTimeout(render, 1000 * Math.min(time - now(), maxTimerSeconds));
    return () => clearTimeout(timer);
  });
  return isAhead;
}
