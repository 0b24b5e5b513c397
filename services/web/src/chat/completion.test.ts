import assert from "node:assert/strict";
import { test } from "node:test";
import { commandIn, matchTargets, unfinishedIn } from "./completion";

const targets = [
  ...["田中", "佐藤花子", "Tomás", "Joan Lee", "أحمد"].map((name) => ({
    name,
    person: name,
    source: `@${name}`,
  })),
  { name: "開発", channel: "dev", source: "#開発" },
];

const suggest = (head: string) => matchTargets(targets, unfinishedIn(head)).map(({ source }) => source);

test("names are suggested in every script", () => {
  for (const [head, source] of Object.entries({
    "＠田": "@田中",
    "お疲れ様です。@田": "@田中",
    "それは@田": "@田中",
    "＃開発": "#開発",
    "詳細は#開": "#開発",
    "@Tomas": "@Tomás",
    "@花子": "@佐藤花子",
    "hi (@le": "@Joan Lee",
    "أنا و@اح": "@أحمد",
  })) {
    assert.deepEqual(suggest(head), [source], head);
  }
});

test("nothing is suggested in an address, inside a word or after a whole name", () => {
  for (const head of ["josé@Tom", "https://example.com/@Tom", "@an", "@田中さん", "@Joan Lee is", "@Tomás "])
    assert.deepEqual(suggest(head), [], head);
});

test("a command is a slash and a word at the start of a message", () => {
  const commands = ["/remind me to call", " /Giphy\ncats", "/away"];
  assert.deepEqual(commands.map(commandIn), ["/remind", "/Giphy", "/away"]);
  for (const text of ["/etc/hosts is wrong", "// note", "`/remind`", "try /remind", "/"])
    assert.equal(commandIn(text), "");
});
