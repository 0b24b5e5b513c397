// Keeps the addresses of links in pasted text. The clipboard's plain text has only their labels.

/** A run of formatted text, with its address if it is a link. */
interface Part {
  text: string;
  href?: string;
}

/** Returns the text of HTML in order. The HTML is never rendered. */
export function partsOf(html: string): Part[] {
  const parts = (node: Node): Part[] => {
    const text = node.textContent ?? "";
    if (node instanceof HTMLAnchorElement) return [{ text, href: node.getAttribute("href") ?? "" }];
    if (node instanceof Text || node.nodeName === "PRE") return [{ text }];
    return [...node.childNodes].flatMap(parts);
  };
  // Merely parsing a style makes Chromium report a violation of the Content Security Policy.
  const unstyled = html.replace(/(<\/?|\s)style(?==|(?<=[</]style)[\s>])/gi, "$1template");
  return parts(new DOMParser().parseFromString(unstyled, "text/html").body);
}

/** Turns the labels of links in plain text into Markdown links. parts is the same text with its formatting. */
export function withLinks(plain: string, parts: Part[]): string {
  let result = "";
  let copied = 0;
  let position = 0;
  for (const { text, href = "" } of parts) {
    // The two versions differ in white space and bullets, so they are aligned word by word.
    let start: number | undefined;
    for (const word of text.match(/\S+/g) ?? []) {
      const index = plain.indexOf(word, position);
      if (index < 0) continue;
      start ??= index;
      position = index + word.length;
    }
    const label = plain.slice(start ?? position, position).replace(/\s+/g, " ");
    const isSpelledOut =
      [label, `${label}/`, `mailto:${label}`].includes(href) || plain.includes(`](${href})`);
    if (!label || isSpelledOut || !/^(https?:\/\/|mailto:)/i.test(href)) continue;
    const address = href
      .replace(/[\s<>\\]/g, encodeURIComponent)
      .replaceAll("(", "%28")
      .replaceAll(")", "%29");
    result += `${plain.slice(copied, start)}[${label.replace(/[[\]]/g, "\\$&")}](${address})`;
    copied = position;
  }
  return result + plain.slice(copied);
}
