// Reads the relay's paged directory. A list that fits in one page is loaded once and filtered by the
// caller. A longer one is searched by the relay.

import { useEffect, useMemo, useRef, useState } from "react";
import useSWR, { useSWRConfig } from "swr";
import { create } from "zustand";
import { cached } from "./cache";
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

/** Returns the first pages of the items that match a text. It reuses recent pages. */
export type Reader = <T>(source: Source<T>, text: string, pages?: number) => Promise<Page<T>>;

let lastId = 0;

/** Each reader starts afresh, so that a screen shows the list as it was when the screen opened. */
export function createReader(): Reader {
  const reader = ++lastId;
  const load = <T>(source: Source<T>, q: string, cursor?: string) =>
    cached(JSON.stringify([reader, source.id, q, cursor]), () => source.load({ q, cursor }));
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
 * Calls load whenever key changes, unless it is false, and returns the latest result. The previous result
 * stays until the next has arrived, and isCurrent is false meanwhile.
 */
export function useReader<T>(key: string | false, load: (read: Reader) => Promise<T>) {
  const version = useVersion();
  const enabled = key !== false;
  const read = useMemo(createReader, [version, enabled]);
  // SWR evicts nothing by itself, so all keystrokes share one entry, which is deleted afterward.
  const entry = useMemo(() => enabled && `list:${++lastId}`, [enabled]);
  const { cache } = useSWRConfig();
  useEffect(() => (entry ? () => cache.delete(entry) : undefined), [entry, cache]);

  const request = JSON.stringify([version, key]);
  const lastSent = useRef("");
  const fetch = async () => {
    lastSent.current = request;
    return { request, result: await load(read) };
  };
  const { data, error, mutate } = useSWR(entry, fetch, { revalidateOnFocus: false });
  const delayMs = data ? typingDelayMs : 0;
  useEffect(() => {
    if (!entry || lastSent.current === request) return;
    const timer = setTimeout(() => mutate(), delayMs);
    return () => clearTimeout(timer);
  }, [entry, request, delayMs, mutate]);
  return { data: data?.result, error, isCurrent: data?.request === request, read, mutate: refreshLists };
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
