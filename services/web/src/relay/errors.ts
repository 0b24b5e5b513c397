import type { Code } from "./schema";

/** The WebSocket subprotocol with which the relay adds a code to each refusal. */
export const codesProtocol = "apiary.codes";

/** A failure that the relay reported. A proxy's response has no code. */
export class RelayError extends Error {
  /** How long the relay has asked the app to wait before it tries again, or 0. */
  retryAfterMs: number;

  constructor(
    message: string,
    readonly code?: Code,
  ) {
    super(message);
    this.retryAfterMs = 1000 * Number(/retry in (\d+)s/.exec(message)?.[1] ?? 0);
  }
}

/** A refusal that resending the same event will not change. */
export class Rejection extends RelayError {}

export const codeOf = (error: unknown) => (error instanceof RelayError ? error.code : undefined);
