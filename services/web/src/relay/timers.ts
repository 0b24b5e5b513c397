/** A source of time. Tests supply a clock that they advance by hand. */
export interface Clock {
  /** Returns the device's time in Unix milliseconds. It can jump, such as after the device has slept. */
  now(): number;
  /** Calls action after a delay, and returns a function that cancels the call. */
  after(delayMs: number, action: () => void): () => void;
}

export const systemClock: Clock = {
  now: () => Date.now(),
  after(delayMs, action) {
    const timer = setTimeout(action, delayMs);
    return () => clearTimeout(timer);
  },
};
