// Anyone can choose any name, so lists of people add the end of the key to names that look alike.
// The relay decides which of them is borrowed, and that one has it everywhere.

import { npubEncode } from "nostr-tools/nip19";

interface Named {
  pubkey: string;
  name: string;
}

/** Returns the end of a user's public key, which tells people with the same name apart. */
export const keySuffix = (pubkey: string) => npubEncode(pubkey).slice(-6);

/** Returns the name of a user who has a namesake. */
export function qualifiedName({ name, pubkey }: Named) {
  const suffix = ` (${keySuffix(pubkey)})`;
  return name.endsWith(suffix) ? name : name + suffix;
}

/** Returns the same text for names that differ only in case, spacing, invisible characters or a key suffix. */
export const nameKey = (name: string) =>
  name
    .normalize("NFKC")
    .toLowerCase()
    .replace(/[\s\p{Cc}\p{Default_Ignorable_Code_Point}\u2800]/gu, "")
    .replace(/(\([a-z0-9]{6}\))+$/, "");

/** Returns the profiles in the same order, with qualified names for namesakes. */
export function tellApart<T extends Named>(people: T[]): T[] {
  const counts = new Map<string, number>();
  for (const key of people.map(({ name }) => nameKey(name))) counts.set(key, (counts.get(key) ?? 0) + 1);
  return people.map((person) =>
    counts.get(nameKey(person.name)) === 1 ? person : { ...person, name: qualifiedName(person) },
  );
}
