import assert from "node:assert/strict";
import { test } from "node:test";
import { keySuffix, tellApart } from "./namesakes";

test("names that look alike get the end of their key, and others stay", () => {
  const sam = { pubkey: "a".repeat(64), name: "Sam Lee" };
  const kim = { pubkey: "b".repeat(64), name: "Kim" };
  const pubkey = "c".repeat(64);
  const qualified = `Sam Lee (${keySuffix(sam.pubkey)})`;
  for (const name of ["Sam Lee", "sam  lee", "Sam Lee\u200b", "Sa\u00adm Lee", "Sam Lee\u3164", qualified]) {
    assert.deepEqual(
      tellApart([sam, kim, { pubkey, name }]).map((person) => person.name),
      [qualified, "Kim", `${name} (${keySuffix(pubkey)})`],
    );
  }
});
