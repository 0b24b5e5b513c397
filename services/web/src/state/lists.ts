// Reads the relay's paged directory. A list that fits in one page is loaded once and filtered by the
// caller. A longer one is searched by the relay.

import { useEffect, useMemo, useState } from "react";
import { create } from "zustand";
import { retry } from "../relay/retry";
import { nameEnds } from "./words";

/** How long typing must pause before a list is searched. */
const typingDelayMs = 120;

export interface Page<T> {
  items: T[];
  /** Set if there are more items. */
  next?: string;
  total?: number;
}

export interface Source<T> {
  /** Tells the list from all others. */
  id: string;
  load(query: { q: string; cursor?: string }): Promise<Page<T>>;
}

/** Returns the first pages of the items that match a text. It requests each page only once. */
export type Reader = <T>(source: Source<T>, text: string, pages?: number) => Promise<Page<T>>;

export function createReader(): Reader {
  const cache = new Map<string, Promise<Page<unknown>>>();
  function load<T>(source: Source<T>, q: string, cursor?: string) {
    const key = JSON.stringify([source.id, q, cursor]);
    const page = cache.get(key) ?? source.load({ q, cursor });
    cache.set(key, page);
    page.catch(() => cache.delete(key));
    return page as Promise<Page<T>>;
  }
  return async (source, text, pages = 1) => {
    const first = await load(source, "");
    const q = first.next ? text : "";
    let result = await load(source, q);
    for (let count = 1; result.next && count < pages; count++) {
      const { items, next } = await load(source, q, result.next);
      result = { items: [...result.items, ...items], next };
    }
    return { ...result, total: first.total };
  };
}

/**
 * Returns at least the items whose name a text starts with, as a sentence starts with a mention. It adds
 * words to the search until all matches fit in a page. An exact match sorts first, so no page omits it.
 */
export async function readLeading<T>(read: Reader, source: Source<T>, text: string): Promise<T[]> {
  const ends = nameEnds(text);
  const items: T[] = [];
  for (const end of ends.length > 0 ? ends : [0]) {
    const page = await read(source, text.slice(0, end));
    items.push(...page.items);
    if (!page.next) break;
  }
  return items;
}

const useVersion = create(() => 0);

/** Loads the lists that are on screen again. */
export const refreshLists = () => useVersion.setState((version) => version + 1, true);

/**
 * Calls load whenever key changes, unless it is false, and returns the latest result in the form of an SWR
 * result. The previous result stays until the next has arrived.
 */
export function useReader<T>(key: string | false, load: (read: Reader) => Promise<T>) {
  const version = useVersion();
  const enabled = key !== false;
  const read = useMemo(createReader, [version, enabled]);
  const [result, setResult] = useState<{ data?: T; error?: unknown }>({});
  useEffect(() => {
    if (!enabled) return setResult((old) => (old.data === undefined && !old.error ? old : {}));
    const outdated = new AbortController();
    const attempt = async () => {
      try {
        const data = await load(read);
        if (!outdated.signal.aborted) setResult({ data });
      } catch (error) {
        if (!outdated.signal.aborted) setResult(({ data }) => ({ data, error }));
        throw error;
      }
    };
    const start = () => retry(attempt, outdated.signal).catch(() => {}); // the result has the error
    const timer = setTimeout(start, result.data === undefined ? 0 : typingDelayMs);
    return () => {
      outdated.abort();
      clearTimeout(timer);
    };
  }, [key, read]);
  return { ...result, read, mutate: refreshLists };
}

/** Returns at least the items that match a text. showMore is set while there are more. */
export function useList<T>(source: Source<T> | false, text = "") {
  const q = text
    .trim()
    .replace(/^[#＃@＠]/, "")
    .slice(0, 60);
  const [shown, setShown] = useState({ q, pages: 1 });
  const pages = shown.q === q ? shown.pages : 1;
  const { data, error, mutate } = useReader(source && JSON.stringify([source.id, q, pages]), (read) =>
    read(source as Source<T>, q, pages),
  );
  const showMore = data?.next ? () => setShown({ q, pages: pages + 1 }) : undefined;
  return { data: data?.items, total: data?.total, error, mutate, showMore };
}
