import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import type { Code } from "../src/relay/schema.ts";
import { explain } from "../src/ui/explanations.ts";
import { compile } from "./catalog.ts";
import { extract } from "./extract.ts";

const read = (path: string) => readFileSync(`${import.meta.dirname}/${path}`, "utf8");
const list = (path: string, suffix: string) =>
  readdirSync(`${import.meta.dirname}/${path}`)
    .filter((name) => name.endsWith(suffix))
    .map((name) => `${path}/${name}`);

test("each of the relay's error codes has a sentence", () => {
  const source = list("../../../pkg/api/errcode", ".go").map(read).join("");
  const codes = [...source.matchAll(/ Code = "(\w+)"/g)].map(([, code]) => code as Code);
  const fallback = explain("unknown" as Code, "");
  assert.deepEqual(
    codes.filter((code) => explain(code, "") === fallback),
    ["invalid", "unsupported"],
  );
});

test("each language has the sentences for errors", () => {
  const sentences = ["../src/ui/explanations.ts", "../src/ui/mistakes.ts"].flatMap((path) =>
    extract(path, read(path)).map(({ text }) => text),
  );
  assert.notEqual(sentences.length, 0);
  for (const path of list(".", ".po")) {
    const catalog = new Map(compile(read(path)));
    assert.deepEqual(
      sentences.filter((text) => !catalog.has(text)),
      [],
      path,
    );
  }
});
