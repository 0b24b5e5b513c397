import { unspaced } from "../state/words";

/** It also equates ø with o, and hiragana with katakana. */
const collator = new Intl.Collator("en", { usage: "search", sensitivity: "base" });

/** Gives letters that the collator equates the same length, such as ß and ss, and drops spaces. */
const fold = (text: string) =>
  text
    .normalize("NFKD")
    .toUpperCase()
    .replace(/[\p{M}\s]/gu, "");

const wordStart = new RegExp(String.raw`(?<![\p{L}\p{M}\p{N}])|(?=${unspaced})`, "u");

/** How well a name matches a query, from best to worst. */
export const Match = { Whole: 0, Start: 1, WordStart: 2, Part: 3, None: 4 } as const;

/** Compares a name with a query, ignoring case, accents, width, spaces and a leading # or @. */
export function matchName(name: string, query: string): number {
  const wanted = fold(query).replace(/^[#@]/, "");
  const folded = fold(name);
  const isAt = (index: number) => collator.compare(folded.slice(index, index + wanted.length), wanted) === 0;
  if (isAt(0)) return folded.length === wanted.length ? Match.Whole : Match.Start;
  if (!folded.split("").some((_, index) => isAt(index))) return Match.None;
  let start = 0;
  for (const word of name.split(wordStart)) {
    start += fold(word).length;
    if (isAt(start)) return Match.WordStart;
  }
  return Match.Part;
}

/** Returns the items whose name contains the query, the best matches first. Ties keep their order. */
export function matchNames<T extends { name: string }>(items: T[], query: string): T[] {
  return items
    .map((item) => ({ item, match: matchName(item.name, query) }))
    .filter(({ match }) => match !== Match.None)
    .sort((a, b) => a.match - b.match)
    .map(({ item }) => item);
}
