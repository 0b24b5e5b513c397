// Per-channel settings that follow the user between devices, in the format that Buzz uses: one
// PrivateDocument per setting. Each entry of a flag has its own time, so concurrent changes merge.

import type { Filter } from "nostr-tools/filter";
import { create } from "zustand";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { cipherForSelf, me } from "../relay/session";
import { publish, queryStored } from "../relay/socket";
import { type Format, isFirstVersion, isObject, type Payload, PrivateDocument } from "./privateDocument";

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

/** The documents by their d tag. */
const documents = new Map<string, { receive(event: Event): Promise<void> }>();

/** Returns the filter for the events of the given settings, or of all of them. */
export const flagsFilter = (addresses = [...documents.keys()]): Filter => ({
  kinds: [Kind.ReadState],
  authors: [me()],
  "#d": addresses,
});

/** Applies an event that matches flagsFilter. */
export const receiveFlags = (event: Event) =>
  documents.get(tagValue(event, "d"))?.receive(event).catch(console.warn);

/** Connects the document with a d tag to the relay. Call it before syncChannels. */
export function syncedDocument<T extends Payload>(
  address: string,
  format: Format<T>,
  show: (payload: Payload) => void,
) {
  const document = new PrivateDocument(format, {
    read: async () => (await queryStored(flagsFilter([address])))[0],
    cipher: cipherForSelf,
    publish: (tags, content, createdAt) =>
      publish(Kind.ReadState, [["d", address], ["t", address], ...tags], content, createdAt),
    show,
  });
  documents.set(address, document);
  return document;
}

type Flags = { version: 1; channels: Entries };

const flagsFormat: Format<Flags> = {
  empty: { version: 1, channels: {} },
  accepts: (payload): payload is Flags => isFirstVersion(payload, "channels") && isObject(payload.channels),
};

/** Defines a setting by its event's d tag and its entries' field. Call it before syncChannels. */
export function channelFlag(address: string, field: string) {
  const useEntries = create<Entries>(() => ({}));
  const document = syncedDocument(address, flagsFormat, ({ channels }) => {
    const before = useEntries.getState();
    const after = mergeEntries(before, isObject(channels) ? (channels as Entries) : {});
    if (JSON.stringify(after) !== JSON.stringify(before)) useEntries.setState(after, true);
  });

  const get = (channel: string) => useEntries.getState()[channel]?.[field] === true;
  return {
    get,
    entries: () => useEntries.getState(),
    use: (channel: string) => useEntries(() => get(channel)),
    /** Renders again after any change, for callers of get. */
    useChanges: () => useEntries(),
    /** Calls listener after any change, and returns a function that stops that. */
    subscribe: (listener: () => void) => useEntries.subscribe(listener),
    set(channel: string, on: boolean): Promise<void> {
      let updatedAt: number | undefined; // a repeated change keeps its time
      return document.change(({ channels }) => {
        const entries = mergeEntries(useEntries.getState(), channels);
        updatedAt ??= Math.max(now(), (entries[channel]?.updatedAt ?? 0) + 1);
        return { version: 1, channels: mergeEntries(entries, { [channel]: { [field]: on, updatedAt } }) };
      });
    },
  };
}

export const stars = channelFlag("channel-stars", "starred");
