import assert from "node:assert/strict";
import { test } from "node:test";
import { matchNames } from "./match";

const find = (query: string, ...names: string[]) =>
  matchNames(
    names.map((name) => ({ name })),
    query,
  ).map(({ name }) => name);

test("matchNames ignores case, accents, width and spaces", () => {
  for (const [query, name] of Object.entries({
    "@tomas": "Tomás",
    soren: "Søren",
    lukasz: "Łukasz",
    strauss: "Strauß",
    isik: "Işık",
    "＠ｓａｍ": "Sam",
    "＃開発": "開発",
    佐藤花子: "佐藤 花子",
    さりー: "サリー",
    김미: "김민수", // a syllable that is still being composed
    احمد: "أَحْمَد",
  })) {
    assert.deepEqual(find(query, "Kim", name), [name], query);
  }
});

test("matchNames ranks whole names, their starts, later words and other parts in this order", () => {
  assert.deepEqual(find("an", "Joan", "Jo An", "Ann", "An"), ["An", "Ann", "Jo An", "Joan"]);
  assert.deepEqual(find("花子", "佐藤花子", "花子"), ["花子", "佐藤花子"]);
});
