// Bounds the height of rendered text, and the time that its layout takes. Cutting the source instead would
// break links, tables and code blocks, and miss the characters that it spells as entities.

/** The size of a line break, in characters. */
const lineSize = 100;
/** A larger text is folded to foldedSize. The difference makes unfolding worth a click. */
const maxSize = 4000;
const foldedSize = 2000;
/** A code block collapses by itself, so it counts as at most this many lines, and is never cut. */
const maxCodeLines = 12;

/** Yields the places at which a node can be cut, each with the size of what follows up to the next. */
function* places(parent: Node): Generator<[node: Node, offset: number, size: number]> {
  for (const [index, node] of parent.childNodes.entries()) {
    if (node instanceof Text) {
      const isBetweenBlocks = node.data === "\n" && !node.parentElement?.closest("p");
      if (isBetweenBlocks) continue;
      for (const piece of node.data.matchAll(/\s|\S{1,40}/gu))
        yield [node, piece.index, piece[0] === "\n" ? lineSize : piece[0].length];
    } else if (node instanceof Element && node.matches(".code-block")) {
      yield [parent, index, lineSize * node.textContent.split("\n", maxCodeLines).length];
    } else {
      yield [parent, index, /^(P|BR|LI|TR|H.|BLOCKQUOTE)$/.test(node.nodeName) ? lineSize : 1];
      yield* places(node);
    }
  }
}

/** Returns the part of a text that folding hides, or undefined if the text is short. */
export function foldedPart(root: Node): Range | undefined {
  const range = new Range();
  range.selectNodeContents(root);
  let total = 0;
  for (const [node, offset, size] of places(root)) {
    if (total <= foldedSize) range.setStart(node, offset);
    total += size;
    if (total > maxSize) return range;
  }
}

/** The characters that attach to the previous one, or that are invisible. UAX 15 allows a limit of 30. */
const attached = String.raw`[\p{M}\p{Cf}\p{Emoji_Modifier}\uff9e\uff9f]`;
const excessMarks = new RegExp(`(${attached}{30})${attached}+`, "gu");
/** The number of characters outside ASCII after which a block is split at its next line break, or anywhere. */
const splitAt = { lineBreak: 1000, anywhere: 3000 };

/**
 * Drops a letter's excess marks, and splits long blocks. Layout takes quadratic time in a block's marks,
 * joined letters and changes of direction: 30,000 of any of them need seconds.
 */
export function limitLayout(root: Node) {
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  const nodes: Text[] = [];
  while (walker.nextNode()) nodes.push(walker.currentNode as Text);
  const counts = new Map<unknown, number>();
  for (const node of nodes) {
    const block = node.parentElement?.closest("p, pre, li, td, th, h1, h2, h3, h4, h5, h6");
    const offsets: number[] = [];
    let count = counts.get(block) ?? 0;
    node.data = node.data.replace(excessMarks, "$1");
    for (const { 0: character, index } of node.data.matchAll(/\n|\P{ASCII}/gu)) {
      if (character !== "\n") count++;
      if (count < (character === "\n" ? splitAt.lineBreak : splitAt.anywhere)) continue;
      offsets.unshift(index + character.length);
      count = 0;
    }
    counts.set(block, count);
    for (const offset of offsets)
      node
        .splitText(offset)
        .before(Object.assign(document.createElement("span"), { className: "text-split" }));
  }
}
