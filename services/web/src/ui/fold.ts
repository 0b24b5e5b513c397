// Shortens rendered text. Cutting its source instead would break links, tables and code blocks.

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
