// Per-channel settings that follow the user between devices, in the format that Buzz uses: one NIP-78
// event per setting, encrypted to its author. Each entry has its own time, so concurrent changes merge.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { type Event, Kind, now, parseObject, tagValue } from "../relay/events";
import { cipherForSelf, me } from "../relay/session";
import { publish, queryStored } from "../relay/socket";

const maxEntries = 500;

/** Entries by channel ID. Each has updatedAt, in Unix seconds, and one Boolean field. */
export type Entries = Record<string, { updatedAt: number; [field: string]: unknown }>;

/** Returns the later entry for each channel. It drops malformed entries, and the oldest over the limit. */
export function mergeEntries(a: Entries, b: Entries): Entries {
  type Entry = [string, Entries[string]];
  const byTime = ([, x]: Entry, [, y]: Entry) => x.updatedAt - y.updatedAt;
  const valid = [...Object.entries(a), ...Object.entries(b)].filter(([, entry]) =>
    Number.isFinite(entry?.updatedAt),
  );
  return Object.fromEntries([...new Map(valid.sort(byTime))].sort(byTime).slice(-maxEntries));
}

/** The functions that apply an event, by its d tag. */
const receivers = new Map<string, (event: Event) => Promise<void>>();

/** Returns the filter for the events of the given settings, or of all of them. */
export const flagsFilter = (addresses = [...receivers.keys()]): Filter => ({
  kinds: [Kind.ReadState],
  authors: [me()],
  "#d": addresses,
});

/** Applies an event that matches flagsFilter. */
export const receiveFlags = (event: Event) =>
  receivers.get(tagValue(event, "d"))?.(event).catch(console.warn);

/** Defines a setting by its event's d tag and its entries' field. Call it before syncChannels. */
export function channelFlag(address: string, field: string) {
  const useEntries = create<Entries>(() => ({}));
  const merge = (entries: Entries) => useEntries.setState((current) => mergeEntries(current, entries), true);
  const apply = async (event: Event) =>
    merge(parseObject<{ channels: Entries }>(await cipherForSelf("decrypt", event.content)).channels ?? {});
  receivers.set(address, apply);

  const save = async (channel: string, on: boolean) => {
    const [previous] = await queryStored(flagsFilter([address]));
    if (previous) await apply(previous);
    const entries = useEntries.getState();
    const change = {
      [channel]: { [field]: on, updatedAt: Math.max(now(), (entries[channel]?.updatedAt ?? 0) + 1) },
    };
    const text = JSON.stringify({ version: 1, channels: mergeEntries(entries, change) });
    const tags = [
      ["d", address],
      ["t", address],
    ];
    await publish(
      Kind.ReadState,
      tags,
      await cipherForSelf("encrypt", text),
      Math.max(now(), (previous?.created_at ?? 0) + 1),
    );
    merge(change);
  };
  let lastSave: Promise<void> | undefined;

  const get = (channel: string) => useEntries.getState()[channel]?.[field] === true;
  return {
    get,
    entries: () => useEntries.getState(),
    use: (channel: string) => useEntries(() => get(channel)),
    /** Renders again after any change, for callers of get. */
    useChanges: () => useEntries(),
    /** Calls listener after any change, and returns a function that stops that. */
    subscribe: (listener: () => void) => useEntries.subscribe(listener),
    /** Saves run one after another, because each replaces the previous event. */
    set(channel: string, on: boolean): Promise<void> {
      lastSave = Promise.allSettled([lastSave]).then(() => save(channel, on));
      return lastSave;
    },
  };
}

export const stars = channelFlag("channel-stars", "starred");
