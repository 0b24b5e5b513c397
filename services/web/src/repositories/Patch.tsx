import { useMemo } from "react";
import { Decoration, Diff, Hunk, markEdits, parseDiff, tokenize } from "react-diff-view";

/** Changed words are marked only in patches and lines up to these lengths, because that is quadratic. */
const maxMarkedPatch = 20_000;
const maxMarkedLine = 200;

/** The library's parser needs a header. A fixed one keeps hostile file names away from it. */
const header = "diff --git a/f b/f\n--- a/f\n+++ b/f\n";

function parse(patch: string) {
  const text = patch.replaceAll("\r\n", "\n");
  const hunks = parseDiff(header + text)[0]?.hunks ?? [];
  const isSmall =
    text.length <= maxMarkedPatch &&
    // The tokenizer makes an array of all lines up to the last hunk.
    hunks.every((hunk) => Math.max(hunk.oldStart, hunk.newStart) < maxMarkedPatch) &&
    text.split("\n").every((line) => line.length <= maxMarkedLine);
  return { hunks, tokens: isSmall ? tokenize(hunks, { enhancers: [markEdits(hunks)] }) : undefined };
}

/** The hunks of one file's unified diff. */
export default function Patch({ patch }: { patch: string }) {
  const { hunks, tokens } = useMemo(() => parse(patch), [patch]);
  return (
    <Diff
      className="repo-patch notranslate"
      viewType="unified"
      diffType="modify"
      hunks={hunks}
      tokens={tokens}
    >
      {(hunks) =>
        hunks.flatMap((hunk) => [
          <Decoration key={`header ${hunk.content}`}>{hunk.content}</Decoration>,
          <Hunk key={hunk.content} hunk={hunk} />,
        ])
      }
    </Diff>
  );
}
