import { systemClock } from "./timers";

/**
 * Returns a function that collects items and passes them to flush together. The first item of a batch
 * waits for delayMs, or for the end of the current task if there is no delay.
 */
export function batch<T = void>(flush: (items: T[]) => void, delayMs?: number, clock = systemClock) {
  const items: T[] = [];
  const run = () => flush(items.splice(0));
  return (item: T) => {
    if (items.push(item) > 1) return;
    if (delayMs === undefined) queueMicrotask(run);
    else clock.after(delayMs, run);
  };
}

/** Splits items into arrays of at most size items. */
export const chunks = <T>(items: T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
