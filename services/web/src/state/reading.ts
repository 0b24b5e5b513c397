import type { Event } from "../relay/events";
import type { Unread } from "./readState";
import { isPlaceholder } from "./timeline";

/** Decides how far the user has read in one list: up to the first unread row that was never on screen. */
export class Reading {
  #seen = new Set<string>();

  constructor(private readonly me: string) {}

  /** Records the rows on screen, and returns the ID of the last row that can be marked as read. */
  advance(rows: Event[], unread: Partial<Unread>, onScreen: string[]) {
    const first = rows.findIndex(({ id }) => id === unread.first);
    const last = rows.findIndex(({ id }) => id === unread.last);
    const candidates = (unread.first ? rows.slice(Math.max(0, first), last < 0 ? undefined : last + 1) : [])
      .filter((row) => row.pubkey !== this.me && !isPlaceholder(row))
      .map(({ id }) => id);
    // Rows that are already read are forgotten, so that marking them as unread has a lasting effect.
    this.#seen = new Set(candidates.filter((id) => this.#seen.has(id) || onScreen.includes(id)));
    if (first < 0) return; // the position can still reach these rows, after a slow save or on another device
    const unseen = candidates.findIndex((id) => !this.#seen.has(id));
    return unseen < 0 ? candidates.at(-1) : candidates[unseen - 1];
  }
}
