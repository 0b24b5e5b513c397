// Every retry in the app takes its delay from here. Fixed delays would make all the apps that lost the same
// gateway return together, again and again.

import { RelayError } from "./errors";
import { isTransient } from "./http";
import { systemClock } from "./timers";

const firstDelayMs = 500;
const maxDelayMs = 15_000;

/** Returns how long the relay has asked the app to wait, or 0. */
export const hintMs = (error: unknown) => (error instanceof RelayError ? error.retryAfterMs : 0);

/**
 * Returns the delay after a number of consecutive failures, which is at least 1. It is a random time that
 * doubles with each failure, but is never shorter than the relay's hint.
 */
export function backoffMs(failures: number, error?: unknown): number {
  const limit = Math.min(firstDelayMs * 2 ** (failures - 1), maxDelayMs);
  const jitter = (1 + Math.random()) / 2;
  return Math.max(limit * jitter, hintMs(error) + firstDelayMs * jitter);
}

export const sleep = (ms: number, clock = systemClock) =>
  new Promise<void>((resolve) => clock.after(ms, resolve));

/** Calls attempt until it succeeds. It throws the last error if that is permanent. */
export async function retry<T>(attempt: () => Promise<T>, clock = systemClock): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTransient(error)) throw error;
      await sleep(backoffMs(failures, error), clock);
    }
  }
}

/** Like retry, for work that nobody waits for. */
export const keepTrying = (attempt: () => Promise<unknown>, clock = systemClock) =>
  void retry(attempt, clock).catch(console.warn);

/** Fails with a message if work takes longer than timeoutMs. */
export function withTimeout<T>(work: Promise<T>, timeoutMs: number, message: string): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = systemClock.after(timeoutMs, () => reject(new Error(message)));
    work.then(resolve, reject).finally(cancel);
  });
}
