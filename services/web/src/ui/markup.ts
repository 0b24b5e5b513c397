// Converts Markdown to HTML, which is not safe until Markdown.tsx has sanitized it.

import { Marked, type MarkedExtension, type TokenizerAndRendererExtension } from "marked";
import { chatTokenizer } from "./chatSyntax";

/** Crafted Markdown can take quadratic time to parse, so slowMarkup.ts parses longer text. */
export const maxSyncLength = 16_000;

/** How text is read: as GitHub Flavored Markdown without HTML, or as the subset in chatSyntax.ts. */
export type Syntax = "markdown" | "chat";

/** HTML, and the references that occur in it. The data-ref attribute of a mark element is an index into those. */
export interface Markup {
  html: string;
  found: Reference[];
}

/** Text with a special meaning, such as a mention. It counts only as a whole word outside code. */
export interface Reference {
  /** The text as written, such as "@Sam", "#general" or ":tada:". */
  source: string;
  /** The text to show instead. */
  label?: string;
  /** The public key of the user that it mentions. */
  person?: string;
  /** The ID of the channel that it links to. */
  channel?: string;
  /** The hash of the custom emoji's image to show instead. */
  image?: string;
  /** Shows the label as ordinary text. */
  plain?: boolean;
}

const escapeHtml = (text: string) => text.replace(/[&<>"']/g, (char) => `&#${char.charCodeAt(0)};`);

const escapeRegExp = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

const chat: MarkedExtension = {
  tokenizer: chatTokenizer,
  renderer: {
    paragraph({ tokens }) {
      return `<p class="unformatted">${this.parser.parseInline(tokens)}</p>`;
    },
    text: (token) => ("tokens" in token && token.tokens ? false : escapeHtml(token.raw)), // keeps &amp;
  },
};

export const checkbox = ({ checked }: { checked: boolean }) => (checked ? "☑ " : "☐ ");

interface Segment {
  lines: string[];
  /** The opening fence of a code block. Prose has none. */
  fence?: string;
}

/** Splits text at code fences in linear time. The last segment is prose unless a fence is open. */
function splitAtFences(text: string): Segment[] {
  let current: Segment = { lines: [] };
  const segments = [current];
  for (const line of text.split("\n")) {
    const [marker = "", fence = ""] = line.match(/^ {0,3}(`{3,}|~{3,})/) ?? [];
    const info = line.slice(marker.length).trim();
    const opens = fence && !current.fence && !info.includes("`");
    const closes = current.fence && fence.startsWith(current.fence) && !info;
    if (opens || closes) {
      current = opens ? { lines: [], fence } : { lines: [] };
      segments.push(current);
    } else {
      current.lines.push(line);
    }
  }
  return segments;
}

/** Reports whether text ends inside a fenced code block. */
export const endsInCodeBlock = (text: string) => Boolean(splitAtFences(text).at(-1)?.fence);

/** Reports whether text ends inside a code block or an unclosed code span. */
export const endsInCode = (text: string) =>
  endsInCodeBlock(text) || text.slice(text.lastIndexOf("\n") + 1).split("`").length % 2 === 0;

/** Returns the Markdown for a code block with any content. */
export function codeBlock(code: string, language = ""): string {
  const longest = (code.match(/`+/g) ?? []).reduce((max, run) => Math.max(max, run.length), 2);
  const fence = "`".repeat(longest + 1);
  return `${fence}${language}\n${code}\n${fence}`;
}

export const longestFirst = (a: Reference, b: Reference) => b.source.length - a.source.length;

/** Converts text, which stays unformatted if it exceeds maxLength. Where several references match, the first wins. */
export function toHtml(
  text: string,
  references: Reference[],
  syntax: Syntax = "markdown",
  maxLength = maxSyncLength,
): Markup {
  const candidates = references.filter(({ source }) => text.includes(source));
  const sources = candidates.map(({ source }) => escapeRegExp(source)).join("|") || "(?!)";
  const word = `(?:${sources})(?![-_]?[\\p{L}\\p{N}])`;
  const anywhere = new RegExp(`(?<![A-Za-z0-9])(${word})`, "u");
  const atStart = new RegExp(`^${word}`, "u");
  const found: Reference[] = [];

  const mark = (source: string) => {
    const reference = candidates.find((candidate) => candidate.source === source) as Reference;
    if (!found.includes(reference)) found.push(reference);
    const label = escapeHtml(reference.label ?? source);
    return reference.plain ? label : `<mark data-ref="${found.indexOf(reference)}">${label}</mark>`;
  };
  const extension: TokenizerAndRendererExtension = {
    name: "reference",
    level: "inline",
    start: (source) => source.match(anywhere)?.index,
    tokenizer(source, tokens) {
      const raw = source.match(atStart)?.[0];
      if (!raw || this.lexer.state.inLink || /[A-Za-z0-9]/.test(tokens.at(-1)?.raw.at(-1) ?? "")) return;
      return { type: "reference", raw };
    },
    renderer: ({ raw }) => mark(raw),
  };
  const marked = new Marked({
    breaks: true,
    extensions: candidates.length > 0 ? [extension] : [],
    tokenizer: { html: () => undefined, tag: () => undefined }, // HTML is ordinary text
    renderer: {
      image: ({ href, text }) => `<a href="${escapeHtml(href)}">${escapeHtml(text || href)}</a>`,
      checkbox,
    },
  });
  if (syntax === "chat") marked.use(chat);

  const unformatted = (prose: string) => {
    const parts = prose.split(anywhere).map((part, i) => (i % 2 ? mark(part) : escapeHtml(part)));
    return `<p class="unformatted">${parts.join("")}</p>`;
  };
  try {
    return {
      html: text.length > maxLength ? unformatted(text) : marked.parse(text, { async: false }),
      found,
    };
  } catch {
    return { html: unformatted(text), found }; // deep nesting overflows the stack
  }
}

/** Returns the references that would be highlighted in text. */
export function findReferences(text: string, references: Reference[], syntax?: Syntax): Reference[] {
  if (!references.some(({ source }) => text.includes(source))) return [];
  if (text.length <= maxSyncLength) return toHtml(text, references, syntax).found;
  // Long text is mostly a pasted code block, whose names must notify nobody.
  const prose = splitAtFences(text).flatMap(({ lines, fence }) => (fence ? [""] : lines));
  return toHtml(prose.join("\n"), references, syntax).found;
}
