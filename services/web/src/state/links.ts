import type { Event } from "../relay/events";
import { channelPath } from "./channels";
import { scopeOf } from "./timeline";

/** Matches a channel, optionally with a thread, and optionally with a message to highlight. */
export const channelRoute =
  /^\/channels\/(?<id>[^/]+)(?:\/(?<thread>[0-9a-f]{64}))?(?:\/m\/(?<message>[0-9a-f]{64}))?$/;

/** Returns a message's permalink, which does not reveal its channel. */
export const messagePath = (id: string) => `/m/${id}`;

/** Returns the path that shows a message in its channel or thread. */
export function contextPath(message: Event): string {
  const { channel, thread } = scopeOf(message);
  return channelPath(channel, thread) + messagePath(message.id);
}

/** Returns the path of a search. The query is in a form that the router leaves alone. */
export const searchPath = (query: string) =>
  query ? `/search/${new URLSearchParams({ q: query })}` : "/search";
