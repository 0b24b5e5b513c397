// Lets code outside React keep responses in SWR's cache, so that the app has no second cache.

import { SWRConfig } from "swr";

const { cache } = SWRConfig.defaultValue;
const prefix = "response:";

/** How long a response is reused. */
const maxAgeMs = 30_000;

interface Cached<T> {
  response: Promise<T>;
  requestedAt: number;
}

const entryOf = <T>(key: string): Cached<T> | undefined => cache.get(key)?.data;

/** Returns the recent or pending response for a key, or else calls load. A failure is not kept. */
export function cached<T>(name: string, load: () => Promise<T>): Promise<T> {
  for (const key of [...cache.keys()].filter((key) => key.startsWith(prefix)))
    if (Math.abs(Date.now() - (entryOf(key)?.requestedAt ?? 0)) > maxAgeMs) cache.delete(key);
  const key = prefix + name;
  const entry = entryOf<T>(key) ?? { response: load(), requestedAt: Date.now() };
  cache.set(key, { data: entry });
  entry.response.catch(() => entryOf(key) === entry && cache.delete(key));
  return entry.response;
}

/** Makes the next call of cached for a key load it again. */
export const forget = (name: string) => cache.delete(prefix + name);
