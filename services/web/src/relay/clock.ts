// The relay refuses signatures whose time is off by over a minute, so the app keeps the relay's time.

import { codeOf } from "./errors";

/** Differences below this are left alone, because the Date header has a resolution of one second. */
const toleranceMs = 2000;

let offsetMs = 0;

/** Returns the number to add to Date.now() to get the relay's time. */
export const clockOffsetMs = () => offsetMs;

/**
 * Corrects the offset if a response's Date header contradicts it. sentAt and receivedAt are the
 * device's times around the request, in milliseconds. A missing or malformed header is ignored.
 */
export function observeDate(header: string | null, sentAt: number, receivedAt: number) {
  const date = Date.parse(header ?? "");
  if (date < sentAt + offsetMs - toleranceMs || date > receivedAt + offsetMs + toleranceMs) {
    offsetMs = date + 500 - receivedAt;
  }
}

/** Reports whether the relay refused a signature or an event because of its time. */
export const isClockError = (error: unknown) =>
  codeOf(error) === "clock_skew" || codeOf(error) === "timestamp_out_of_range";
