import type { Unread } from "../state/readState";

/** Returns how many of a scope's unread messages the inbox counts. Muting leaves only the mentions. */
export const inboxCount = (scope: Unread, muted: boolean) =>
  scope.thread && !muted ? scope.unread : scope.mentions;
