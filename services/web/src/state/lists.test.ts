import assert from "node:assert/strict";
import { test } from "node:test";
import { createReader, readLeading, readMatching } from "./lists";

/** Serves names in pages of two, and records the requests. */
function sourceOf(...names: string[]) {
  const requests: string[] = [];
  const load = async ({ q, cursor = "0" }: { q: string; cursor?: string }) => {
    requests.push(`${q}:${cursor}`);
    const matches = names.filter((name) => name.startsWith(q) || name.includes(`-${q}`));
    const end = Number(cursor) + 2;
    return {
      items: matches.slice(Number(cursor), end),
      next: end < matches.length ? String(end) : undefined,
    };
  };
  return { id: "names", load, requests };
}

test("a list that fits in one page is requested once", async () => {
  const source = sourceOf("Al", "Bo");
  const read = createReader();
  for (const text of ["", "A", "Zed"]) assert.deepEqual((await read(source, text)).items, ["Al", "Bo"]);
  assert.deepEqual(source.requests, [":0"]);
});

test("a longer list is searched and paged by the relay", async () => {
  const source = sourceOf("Al", "Bea", "Ben", "Bo", "Zed");
  const read = createReader();
  assert.deepEqual((await read(source, "Z")).items, ["Zed"]);
  assert.deepEqual((await read(source, "B", 2)).items, ["Bea", "Ben", "Bo"]);
});

test("a name is found at the start of a sentence, behind its namesakes", async () => {
  const source = sourceOf("Ann", "Ann Ames", "Ann Lee", "Ann Zed");
  const found = await readLeading(createReader(), source, "Ann Zed, are you there?");
  assert.deepEqual(found, ["Ann", "Ann Ames", "Ann Zed"]);
});

test("a name is found before an honorific, in a script without spaces", async () => {
  const source = sourceOf("佐藤", "田中", "田村", "田辺");
  assert.ok((await readLeading(createReader(), source, "田辺さん、確認お願いします")).includes("田辺"));
});

test("words are searched one by one, so that their order does not matter", async () => {
  const source = sourceOf("api-docs", "api-ops", "api-web", "web-docs", "web-ops");
  const find = async (text: string) => (await readMatching(createReader(), source, text)).items;
  assert.deepEqual(await find("docs api"), ["api-docs", "web-docs"]);
  assert.deepEqual(source.requests, [":0", "docs:0"]);
  assert.deepEqual(await find("api ops"), ["api-ops", "web-ops"], "the rarer word decides");
  assert.ok((await find("web api")).includes("api-web"), "common words are paged");
});

test("a name that is typed as it is written is found behind any number of common words", async () => {
  const others = Array.from({ length: 20 }, (_, i) => [`api-${i}`, `${i}-web`]).flat();
  const { items } = await readMatching(createReader(), sourceOf(...others, "api-web"), "api-web");
  assert.equal(items[0], "api-web");
});
