import type { Code } from "./schema";

/** The WebSocket subprotocol with which the relay adds a code to each refusal. */
export const codesProtocol = "apiary.codes";

/** A failure that the relay reported. A proxy's response has no code. */
export class RelayError extends Error {
  constructor(
    message: string,
    readonly code?: Code,
  ) {
    super(message);
  }
}

export const codeOf = (error: unknown) => (error instanceof RelayError ? error.code : undefined);
