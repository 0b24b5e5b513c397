import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Conflict, merge } from "./merge";

const choose = (parts: (string | Conflict)[], side: keyof Conflict) =>
  parts.map((part) => (typeof part === "string" ? part : part[side])).join("");

test("edits of different lines merge, even of adjacent ones", () => {
  assert.deepEqual(merge("A\nb\nc", "a\nb\nc", "a\nB\nc\nd"), ["A\nB\nc\nd"]);
  assert.deepEqual(merge("a\nB", "a\nb", "a\nB"), ["a\nB"]);
});

test("a conflict has only the lines that both have changed", () => {
  const parts = merge("A\nmine\nc", "a\nb\nc", "a\ntheirs\nC");
  assert.deepEqual(parts, ["A\n", { mine: "mine", theirs: "theirs", both: "theirs\nmine" }, "\nC"]);
  assert.equal(choose(merge("a\nmine", "a", "a\ntheirs"), "both"), "a\ntheirs\nmine");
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
