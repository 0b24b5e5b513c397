// Finds the thread of a reply (NIP-10). A reply can name only its parent, which can itself be a reply.

import { type Event, Kind, tagsNamed } from "../relay/events";

const maxRoots = 10_000;

/** The root of each recently seen message, by ID. A message that is no reply is its own root. */
const roots = new Map<string, string>();

type Tagged = Pick<Event, "tags"> & Partial<Event>;

function marked(event: Tagged, marker: string): string | undefined {
  const id = tagsNamed(event, "e").find((tag) => tag[3] === marker)?.[1];
  return id === "0".repeat(64) ? undefined : id; // the relay takes this ID for none
}

/** Returns the ID of the message that an event replies to, if any. */
export const parentOf = (event: Tagged) =>
  event.kind === Kind.MessageEdit || event.kind === Kind.HuddleStarted ? undefined : marked(event, "reply");

/** Returns a message's root, or undefined if only the relay knows it. */
export function knownRoot(event: Tagged): string | undefined {
  const parent = parentOf(event);
  if (!parent) return event.id;
  return roots.get(event.id ?? "") ?? marked(event, "root") ?? roots.get(parent);
}

/** Returns the ID of the thread that a message replies to, if any. It takes an unknown parent for the root. */
export const threadRoot = (event: Tagged) => parentOf(event) && (knownRoot(event) ?? parentOf(event));

export function rememberRoot(id: string, root: string | undefined) {
  if (root) roots.set(id, root);
  if (roots.size > maxRoots) roots.delete(roots.keys().next().value as string);
}
