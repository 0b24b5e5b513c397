import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Conflict, cleanText, joinParts, merge } from "./merge";

const choose = (parts: (string | Conflict)[], side: keyof Conflict) =>
  joinParts(parts.map((part) => (typeof part === "string" ? part : part[side])));

for (const [name, mine, base, theirs, merged] of [
  ["edits of adjacent lines", "A\nb\nc", "a\nb\nc", "a\nB\nc\nd", "A\nB\nc\nd"],
  ["equal edits", "a\nB", "a\nb", "a\nB", "a\nB"],
  ["a tick and a line below it", "- [ ] a\nnew\nb", "- [ ] a\nb", "- [x] a\nb", "- [x] a\nnew\nb"],
  ["a tick and a new last line", "- [ ] a\nnew", "- [ ] a", "- [x] a", "- [x] a\nnew"],
  ["an edit and a line above it", "new\na", "a", "A", "new\nA"],
  ["an edit and a deletion beside it", "a\nc", "a\nb\nc", "A\nb\nC", "A\nC"],
  ["a tick and an edit of its task", "- [ ] pay rent", "- [ ] pay", "- [x] pay", "- [x] pay rent"],
  ["equal ticks and a line below", "- [x] a\n- [ ] b", "- [ ] a", "- [x] a", "- [x] a\n- [ ] b"],
] as const) {
  test(`${name} merge`, () => {
    assert.equal(cleanText(merge(mine, base, theirs)), merged);
    assert.equal(cleanText(merge(theirs, base, mine)), merged);
  });
}

test("a conflict has only the lines that both have changed", () => {
  const parts = merge("A\nmine\nc", "a\nb\nc", "a\ntheirs\nC");
  assert.equal(choose(parts, "mine"), "A\nmine\nC");
  assert.equal(choose(parts, "both"), "A\ntheirs\nmine\nC");
  assert.equal(choose(merge("a\nmine", "a", "a\ntheirs"), "both"), "a\ntheirs\nmine");
  assert.equal(choose(merge("a\nc", "a\nb\nc", "a\nB\nc"), "mine"), "a\nc");
});

test("an edit merges with no edit", async () => {
  const text = fc.array(fc.constantFrom("", "a", "b", "- [ ] a", "- [x] a")).map((lines) => lines.join("\n"));
  const property = fc.property(text, text, (base, edited) => {
    assert.equal(cleanText(merge(edited, base, base)), edited);
    assert.equal(cleanText(merge(base, base, edited)), edited);
  });
  await fc.assert(property, { seed: 1, numRuns: 1000 });
});

test("keeping both versions loses no new line, and joins none", async () => {
  const edit = fc.constantFrom("keep", "keep", "change", "delete", "insert");
  const lines = fc.array(fc.record({ isBlank: fc.boolean(), mine: edit, theirs: edit }), { maxLength: 12 });
  const property = fc.property(lines, (specs) => {
    const base = specs.map(({ isBlank }, i) => (isBlank ? "" : `base ${i}`));
    const edited = (side: "mine" | "theirs") =>
      specs.flatMap((spec, i) => {
        const [old = "", added] = [base[i], `${side} ${i}`];
        return { keep: [old], change: [added], delete: [], insert: [added, old] }[spec[side]];
      });
    const [mine, theirs] = [edited("mine"), edited("theirs")];
    const merged = choose(merge(mine.join("\n"), base.join("\n"), theirs.join("\n")), "both").split("\n");
    for (const line of [...mine, ...theirs]) assert.ok(!line || base.includes(line) || merged.includes(line));
    for (const line of merged) assert.match(line, /^(\w+ \d+)?$/);
  });
  await fc.assert(property, { seed: 1, numRuns: 1000 });
});
