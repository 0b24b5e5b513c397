import "./markdown.css";
import DOMPurify from "dompurify";
import { useEffectEvent, useLayoutEffect, useRef } from "react";
import { isHex32 } from "../relay/events";
import { relayUrl } from "../relay/http";
import { channelPath } from "../state/channels";
import { showError } from "./actions";
import { type Reference, type Syntax, toHtml } from "./markup";

/** Longer code blocks start collapsed. */
const maxExpandedLines = 20;
/** Longer code is not highlighted, because most grammars can take quadratic time. Diffs are exempt. */
const maxHighlightedLength = 20_000;

const allowedTags =
  "a blockquote br code del em h1 h2 h3 h4 h5 h6 hr li mark ol p pre strong table tbody td th thead tr ul";

function create<T extends keyof HTMLElementTagNameMap>(tag: T, fields: Partial<HTMLElementTagNameMap[T]>) {
  return Object.assign(document.createElement(tag), fields);
}

function wrap(element: Element, wrapper: HTMLElement) {
  element.replaceWith(wrapper);
  wrapper.append(element);
}

async function highlight(code: HTMLElement) {
  const language = code.className.replace("language-", "");
  if (!language || (language !== "diff" && code.textContent.length > maxHighlightedLength)) return;
  const { default: hljs } = await import("highlight.js/lib/common");
  if (hljs.getLanguage(language)) hljs.highlightElement(code);
}

function copyButton(text: string) {
  const button = create("button", { type: "button", className: "code-copy", textContent: "Copy" });
  button.onblur = () => button.replaceChildren("Copy");
  button.onclick = () =>
    navigator.clipboard.writeText(text).then(() => button.replaceChildren("Copied"), showError);
  return button;
}

function expandButton(lines: number) {
  const button = create("button", { type: "button", className: "code-expand" });
  const setExpanded = (expanded: boolean) => {
    button.ariaExpanded = String(expanded);
    button.textContent = expanded ? "Show less" : `Show all ${lines} lines`;
  };
  setExpanded(false);
  button.onclick = () => setExpanded(button.ariaExpanded === "false");
  return button;
}

function decorateCode(pre: HTMLElement) {
  const text = pre.textContent.replace(/\n$/, "");
  const lines = text.split("\n").length;
  const block = create("div", { className: "code-block", dir: "ltr" });
  wrap(pre, block);
  pre.tabIndex = 0; // for scrolling by keyboard
  if (navigator.clipboard) block.append(copyButton(text)); // only secure contexts have a clipboard
  if (lines > maxExpandedLines) block.append(expandButton(lines));
  highlight(pre.firstElementChild as HTMLElement).catch(console.warn);
}

/** Reports whether a link leads to a message of this community, which opens in place. */
function isPermalink(href: string): boolean {
  const prefix = relayUrl("#/m/");
  return href.startsWith(prefix) && isHex32(href.slice(prefix.length));
}

/** Points a relative link at a page of the app, or disables it. */
function redirect(link: HTMLElement, path?: string) {
  if (path) link.setAttribute("href", `#${path}`);
  else link.removeAttribute("href");
}

type Handlers = Required<Pick<MarkdownProps, "onPerson" | "resolveLink">>;

function render(text: string, references: Reference[], syntax: Syntax, { onPerson, resolveLink }: Handlers) {
  const { html, found } = toHtml(text, references, syntax);
  const fragment = DOMPurify.sanitize(html, {
    ALLOWED_TAGS: allowedTags.split(" "),
    ALLOWED_ATTR: ["href", "class", "start", "data-ref"],
    RETURN_DOM_FRAGMENT: true,
  });
  if (!fragment) return new DocumentFragment();
  for (const block of fragment.children) block.setAttribute("dir", block.tagName === "PRE" ? "ltr" : "auto");
  for (const link of fragment.querySelectorAll("a")) {
    if (isPermalink(link.href)) {
      if (link.textContent === link.href) link.textContent = "linked message";
      continue;
    }
    const href = link.getAttribute("href") ?? "";
    if (syntax === "document" && !link.textContent.trim()) link.remove();
    else if (syntax === "document" && !/^([a-z][a-z0-9+.-]*:|\/\/)/i.test(href))
      redirect(link, resolveLink(href));
    else Object.assign(link, { target: "_blank", rel: "noopener noreferrer" });
    // A label can hide that the link's address carries private text to another site.
    if (syntax !== "document" && link.host && link.textContent !== href) link.dataset.host = link.host;
  }
  for (const mark of fragment.querySelectorAll("mark")) {
    const { person, channel } = found[Number(mark.dataset.ref)] ?? {};
    const className = "reference";
    mark.dir = "auto";
    if (person) wrap(mark, create("button", { type: "button", className, onclick: () => onPerson(person) }));
    if (channel) wrap(mark, create("a", { className, href: `#${channelPath(channel)}` }));
  }
  fragment.querySelectorAll("pre").forEach(decorateCode);
  return fragment;
}

interface MarkdownProps {
  text: string;
  /** In order of precedence. */
  references?: Reference[];
  syntax?: Syntax;
  /** Called when a mention is clicked. */
  onPerson?(pubkey: string): void;
  /** Returns the app's path for a relative link in a document. */
  resolveLink?(href: string): string | undefined;
}

/** Renders untrusted Markdown. No other component may turn user input into HTML. */
export function Markdown({
  text,
  references = [],
  syntax = "markdown",
  onPerson,
  resolveLink,
}: MarkdownProps) {
  const container = useRef<HTMLDivElement>(null);
  const json = JSON.stringify(references.filter(({ source }) => text.includes(source))); // compared by value
  const openPerson = useEffectEvent((pubkey: string) => onPerson?.(pubkey));
  const resolve = useEffectEvent((href: string) => resolveLink?.(href));
  useLayoutEffect(
    () =>
      container.current?.replaceChildren(
        render(text, JSON.parse(json), syntax, { onPerson: openPerson, resolveLink: resolve }),
      ),
    [text, json, syntax],
  );
  return <div ref={container} className="markdown" />;
}

/** Renders untrusted source code. language may be a file's extension. */
export function SourceCode({ text, language }: { text: string; language: string }) {
  const container = useRef<HTMLSpanElement>(null);
  useLayoutEffect(() => {
    const code = create("code", { className: `language-${language.replace(/\W/g, "")}`, textContent: text });
    container.current?.replaceChildren(code);
    if (text.length <= maxHighlightedLength) highlight(code).catch(console.warn);
  }, [text, language]);
  return <span ref={container} />;
}
