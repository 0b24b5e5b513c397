import type { SearchHit } from "../relay/schema";

export type Snippet = SearchHit["snippet"];

export const textOf = (snippet: Snippet) => snippet.map(({ text }) => text).join("");

/** Splits a snippet at its line breaks. The relay puts each attachment's name on a line of its own. */
export function linesOf(snippet: Snippet): Snippet[] {
  const lines: Snippet[] = [[]];
  for (const { text, match } of snippet) {
    for (const [i, part] of text.split("\n").entries()) {
      if (i > 0) lines.push([]);
      lines.at(-1)?.push({ text: part, match });
    }
  }
  return lines;
}
