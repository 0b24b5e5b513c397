// What needs the user's attention. The title, the sidebar, the inbox and alerts all ask this module, and
// the relay applies the same rules to push (ADR 84).

import { joinedChannels, useChannels } from "./channels";
import { levelOf, useMutedChannels } from "./mute";
import type { Unread } from "./readState";
import { total, useUnreadScopes } from "./unread";

export const isConversation = (id: string) =>
  joinedChannels().some((channel) => channel.id === id && channel.type === "direct");

/**
 * Returns how many of a scope's unread messages need attention: all of them in a conversation or a
 * followed thread, and otherwise the mentions. An approval request mentions its approvers, and a call is a
 * message of its conversation.
 */
export function attentionIn(scope: Pick<Unread, "channel" | "thread" | "unread" | "mentions">): number {
  const level = levelOf(scope.channel);
  if (level === "none") return scope.mentions;
  return scope.thread || (level !== "mentions" && isConversation(scope.channel))
    ? scope.unread
    : scope.mentions;
}

/**
 * Returns what a scope adds to a badge. A thread counts once, so that a busy one does not hide the
 * rest.
 */
export function badgeCountIn(scope: Unread): number {
  const count = attentionIn(scope);
  return scope.thread ? Math.min(count, 1) : count;
}

/** Like useUnreadScopes, for a selector that calls attentionIn. */
export function useAttentionScopes<T>(select: (scopes: Unread[]) => T): T {
  useMutedChannels();
  useChannels();
  return useUnreadScopes(select);
}

/** Returns the number on the badge of the inbox. */
export const useAttentionCount = () => useAttentionScopes((scopes) => total(scopes, badgeCountIn));
