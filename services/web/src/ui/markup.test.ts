import assert from "node:assert/strict";
import { test } from "node:test";
import { codeBlock, endsInCodeBlock, findReferences, longestFirst, toHtml } from "./markup";

const references = ["@Sam", "@Sam Lee", "@*(", "#dev"].map((source) => ({ source })).sort(longestFirst);

test("findReferences matches whole names outside code and links", () => {
  for (const [text, expected] of Object.entries({
    "@Sam Lee, hi": ["@Sam Lee"],
    "@Sam Leeds": ["@Sam"],
    "**@Sam**'s (#dev)": ["@Sam", "#dev"],
    "_@Sam_ @*(": ["@Sam", "@*("],
    "@Samuel #dev-ops x@Sam root@Sam.example": [],
    "`@Sam` [@Sam](https://example.com) https://example.com/@Sam": [],
    "```\n@Sam\n```": [],
  })) {
    assert.deepEqual(
      findReferences(text, references).map(({ source }) => source),
      expected,
      text,
    );
  }
});

test("toHtml treats text of any length alike", () => {
  for (const length of [10, 20_000, 100_000]) {
    const { html, found } = toHtml(`<b> @Sam ${"x".repeat(length)}`, references);
    assert.deepEqual(found, [{ source: "@Sam" }]);
    assert.ok(!html.includes("<b>"));
  }
});

test("a code block ends only at a fence like its first", () => {
  assert.ok(endsInCodeBlock("```"));
  assert.ok(endsInCodeBlock("````md\n```\n~~~~"));
  assert.ok(!endsInCodeBlock("```inline```"));
  assert.ok(!endsInCodeBlock(codeBlock("````\n```")));
});
