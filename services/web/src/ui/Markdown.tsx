import DOMPurify from "dompurify";
import { Marked, type TokenizerAndRendererExtension } from "marked";
import { useLayoutEffect, useRef } from "react";

/** Longer text is shown unformatted, because crafted Markdown can take quadratic time to parse. */
const maxMarkdownLength = 16_000;

const allowedTags =
  "a blockquote br code del em h1 h2 h3 h4 h5 h6 hr li mark ol p pre strong table tbody td th thead tr ul";

const escapeHtml = (text: string) => text.replace(/[&<>"']/g, (char) => `&#${char.charCodeAt(0)};`);

function mentionExtension(names: string[]): TokenizerAndRendererExtension {
  return {
    name: "mention",
    level: "inline",
    start: (source) => source.indexOf("@"),
    tokenizer(source) {
      const name = names.find((name) => name && source.startsWith(`@${name}`));
      return name ? { type: "mention", raw: `@${name}` } : undefined;
    },
    renderer: ({ raw }) => `<mark>${escapeHtml(raw)}</mark>`,
  };
}

function toHtml(text: string, mentions: string[]): string {
  const plain = () => escapeHtml(text).replaceAll("\n", "<br>");
  if (text.length > maxMarkdownLength) return plain();
  const marked = new Marked({
    breaks: true,
    extensions: [mentionExtension(mentions)],
    tokenizer: { html: () => undefined, tag: () => undefined }, // HTML is ordinary text
    renderer: {
      image: ({ href, text }) => `<a href="${escapeHtml(href)}">${escapeHtml(text || href)}</a>`,
      checkbox: ({ checked }) => (checked ? "☑ " : "☐ "),
    },
  });
  try {
    return marked.parse(text, { async: false });
  } catch {
    return plain(); // deep nesting overflows the stack
  }
}

async function highlight(block: HTMLElement) {
  const { default: hljs } = await import("highlight.js/lib/common");
  if (hljs.getLanguage(block.className.replace("language-", ""))) hljs.highlightElement(block);
}

function render(text: string, mentions: string[]): DocumentFragment {
  const fragment = DOMPurify.sanitize(toHtml(text, mentions), {
    ALLOWED_TAGS: allowedTags.split(" "),
    ALLOWED_ATTR: ["href", "class", "start"],
    RETURN_DOM_FRAGMENT: true,
  });
  if (!fragment) return new DocumentFragment();
  for (const link of fragment.querySelectorAll("a")) {
    link.target = "_blank";
    link.rel = "noopener noreferrer";
  }
  for (const pre of fragment.querySelectorAll("pre")) pre.tabIndex = 0; // for scrolling by keyboard
  for (const block of fragment.querySelectorAll<HTMLElement>("pre > code[class]"))
    highlight(block).catch(console.warn);
  return fragment;
}

/** Renders untrusted Markdown. No other component may turn user input into HTML. */
export function Markdown({ text, mentions = [] }: { text: string; mentions?: string[] }) {
  const container = useRef<HTMLDivElement>(null);
  const names = mentions.join("\n"); // compared by value
  useLayoutEffect(() => container.current?.replaceChildren(render(text, names.split("\n"))), [text, names]);
  return <div ref={container} className="markdown" dir="auto" />;
}
