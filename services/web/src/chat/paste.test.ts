import assert from "node:assert/strict";
import { test } from "node:test";
import { withLinks } from "./paste";

test("a pasted link keeps its address, at the right one of two equal words", () => {
  const parts = [{ text: "not here,\n   but " }, { text: "here", href: "https://a.example/x_(y)" }];
  assert.equal(
    withLinks("• not here, but here.", parts),
    "• not here, but [here](https://a.example/x_%28y%29).",
  );
});

test("a bare address, a relative link and a script stay as they are", () => {
  const text = "https://a.example";
  for (const href of [`${text}/`, "#top", "javascript:alert(1)"])
    assert.equal(withLinks(text, [{ text, href }]), text);
});
