import { navigate } from "wouter/use-hash-location";
import type { Event } from "../relay/events";
import { channelPath } from "./channels";
import { scopeOf } from "./timeline";

const inboxPath = "/inbox";

/**
 * Matches a channel, optionally with a thread, and optionally with a message to highlight. It is beside
 * the inbox if the path starts with the inbox's.
 */
export const channelRoute =
  /^(?:\/inbox)?\/channels\/(?<id>[^/]+)(?:\/(?<thread>[0-9a-f]{64}))?(?:\/m\/(?<message>[0-9a-f]{64}))?$/;

/** Returns the path that shows a channel's path beside the inbox. Any other path stays as it is. */
export const besideInbox = (path: string) => (path.startsWith("/channels/") ? inboxPath + path : path);

/** Shows a channel or one of its threads. In the inbox, it appears beside the list. */
export function showScope(channel: string, thread?: string) {
  const path = channelPath(channel, thread);
  navigate(location.hash.startsWith(`#${inboxPath}`) ? besideInbox(path) : path);
}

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
