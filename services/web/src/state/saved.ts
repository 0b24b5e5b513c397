// Saved messages and reminders (NIP-ER), as Buzz writes them. An item is decrypted only when it is needed,
// because that takes a request if the relay or a remote signer holds the key.

import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import { create } from "zustand";
import { chunks } from "../relay/batch";
import {
  authorOf,
  type Event,
  isHex32,
  Kind,
  now,
  oldestFirst,
  parseObject,
  tagValue,
} from "../relay/events";
import { query } from "../relay/http";
import { retry } from "../relay/retry";
import { cipherForSelf, me, relaySigns, sign } from "../relay/session";
import { submit, subscribeForever } from "../relay/socket";

/** The number of items, including completed ones, that are loaded at the start and by the list. */
const maxAtStart = 200;
const maxListed = 1000;
/** The relay sends a reminder again when it is due, which by this device's clock can be a little early. */
const maxEarlySeconds = 60;
/** A completed item expires after one to three times this long, which hides when it was completed. */
const keptSeconds = 30 * 86_400;
const previewLength = 100;
/** How far apart the clocks of a message's author and of the user can be. */
const maxSkewSeconds = 1800;
/** The number of items that are decrypted at a time. */
const maxDecrypting = 10;

/** An item's plaintext. It can have further fields from other clients. */
export interface Content {
  status?: string;
  note?: string;
  /** Buzz's apps require all fields but id, which is the only one in NIP-ER. */
  target?: { id?: string; eventId?: string; channelId?: string; authorPubkey?: string; preview?: string };
}

/** The latest event of each item, by its d tag. */
const useItems = create<Record<string, Event>>(() => ({}));
/** The plaintexts, by event ID. */
const contents = new Map<string, Content>();
const announced = new Set<string>();
let announce = (_reminder: Event) => {};

export const addressOf = (item: Event) => tagValue(item, "d");

/** Returns the time of an item's reminder in Unix seconds, or 0. */
export const dueAt = (item: Event) => Number(tagValue(item, "not_before")) || 0;

export const isDue = (item: Event) => dueAt(item) > 0 && dueAt(item) <= now();

const isOpen = (item: Event) => dueAt(item) > 0 || !tagValue(item, "expiration");

export const useDueCount = () => useItems((items) => Object.values(items).filter(isDue).length);

/** Returns the d tags of all loaded items, including completed ones. */
export const useAddresses = () => Object.keys(useItems());

/** Returns the items that are not completed: those with a reminder by its time, and then the newest. */
export function useOpenItems(): Event[] {
  const rank = (item: Event) => dueAt(item) || Number.MAX_SAFE_INTEGER;
  return Object.values(useItems())
    .filter(isOpen)
    .sort((a, b) => rank(a) - rank(b) || oldestFirst(b, a));
}

function receive(item: Event, isLive: boolean) {
  const known = useItems.getState()[addressOf(item)];
  if (known && oldestFirst(known, item) > 0) return;
  if (known && known.id !== item.id) contents.delete(known.id);
  useItems.setState({ [addressOf(item)]: item });
  const seconds = dueAt(item) - now();
  if (seconds > 0 && seconds <= maxEarlySeconds) setTimeout(receive, 1000 * seconds, item, true);
  if (!isLive || !isDue(item) || announced.has(item.id)) return;
  announced.add(item.id);
  announce(item);
}

const ownItems = (limit: number) => ({ kinds: [Kind.Reminder], authors: [me()], limit });

/** Keeps the items up to date, and calls onDue for each reminder that comes due from now on. */
export function syncSaved(onDue: (reminder: Event) => void) {
  announce = onDue;
  let started = false;
  subscribeForever({
    filters: [ownItems(maxAtStart)],
    onEvent: (item) => receive(item, started),
    onStart: () => {
      started = true;
    },
    onGap: () => {
      started = false;
    },
  });
}

/** Loads the older items too, and drops those that another client has deleted. */
export async function loadItems() {
  const before = useItems.getState();
  const stored = await query(ownItems(maxListed));
  const changed = Object.values(useItems.getState()).filter((item) => item !== before[addressOf(item)]);
  const all = [...stored, ...changed].sort(oldestFirst);
  useItems.setState(Object.fromEntries(all.map((item) => [addressOf(item), item])), true);
  return true;
}

/** Decrypts an item. The result is empty if that fails. */
export async function contentOf(item: Event): Promise<Content> {
  const decrypt = () => cipherForSelf("decrypt", item.content);
  try {
    const content =
      contents.get(item.id) ?? parseObject<Content>(await (relaySigns() ? retry(decrypt) : decrypt()));
    contents.set(item.id, content);
    return content;
  } catch (error) {
    console.warn(error);
    return {};
  }
}

export const noteOf = ({ note }: Content) => (typeof note === "string" ? note : "");

/** Returns the ID of the saved message, or "". */
export function targetOf({ target }: Content): string {
  const id = String(target?.eventId ?? target?.id);
  return isHex32(id) ? id : "";
}

/** An item to write: a stored one, or a new one if there is no event. */
export interface Draft {
  event?: Event;
  content: Content;
}

/** Returns the open item of a message, or else a new one. text is its current text. */
export async function draftFor(message: Event, text: string): Promise<Draft> {
  if (Object.keys(useItems.getState()).length >= maxAtStart) await loadItems();
  // Only decrypting an item tells its message, and an item cannot be older than that.
  const candidates = Object.values(useItems.getState())
    .filter((item) => isOpen(item) && item.created_at >= message.created_at - maxSkewSeconds)
    .sort(oldestFirst);
  for (const group of chunks(candidates, maxDecrypting)) {
    const drafts = await Promise.all(
      group.map(async (event) => ({ event, content: await contentOf(event) })),
    );
    const found = drafts.find(
      ({ content }) => content.status === "pending" && targetOf(content) === message.id,
    );
    if (found) return found;
  }
  const target = {
    id: message.id,
    eventId: message.id,
    channelId: tagValue(message, "h"),
    authorPubkey: authorOf(message),
    preview: [...text].slice(0, previewLength).join(""),
  };
  return { content: { target } };
}

async function write({ event: previous, content }: Draft, tags: string[][]) {
  const address = previous ? addressOf(previous) : bytesToHex(randomBytes(16));
  const text = await cipherForSelf("encrypt", JSON.stringify(content));
  const createdAt = Math.max(now(), (useItems.getState()[address]?.created_at ?? 0) + 1);
  const item = await sign(Kind.Reminder, [["d", address], ...tags], text, createdAt);
  await submit(item);
  contents.set(item.id, content);
  receive(item, true);
}

/** Saves an item. due is the time of its reminder in Unix seconds, or 0 for none. */
export const saveItem = ({ event, content }: Draft, due: number) =>
  write({ event, content: { ...content, status: "pending" } }, due ? [["not_before", String(due)]] : []);

export function finishItem({ event, content }: Draft) {
  const expiration = now() + Math.floor(keptSeconds * (1 + 2 * Math.random()));
  return write({ event, content: { ...content, status: "done" } }, [["expiration", String(expiration)]]);
}
