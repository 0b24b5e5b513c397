import assert from "node:assert/strict";
import { test } from "node:test";
import type { Unread } from "../state/readState";
import { fakeEvent } from "../state/testing";
import { markBeforeMentions, previewedRows } from "./catchUp";

const channel = "general";
const scope: Unread = { channel, unread: 9, mentions: 0, first: "a", last: "z", mentionIds: [] };

test("marking all as read stops before a channel's first mention", () => {
  const mark = (mentions: number, ...mentionIds: string[]) =>
    markBeforeMentions({ ...scope, mentions, mentionIds });
  assert.deepEqual(mark(0), { channel, message: "z" });
  assert.deepEqual(mark(2, "m", "z"), { channel, message: "m", unread: true });
  assert.equal(mark(1, "a"), undefined);
  assert.equal(mark(3, "m", "z"), undefined, "the relay names only the newest mentions");
  assert.equal(mark(100, ...Array(100).fill("m")), undefined, "the count stops at 100");
});

test("a preview has the latest unread messages of other people", () => {
  const rows = [..."abcdef"].map((id) => fakeEvent(id, { pubkey: id === "e" ? "me" : "sam" }));
  const shown = (first: string, unread: number) =>
    previewedRows(rows, { ...scope, first, unread }, "me")
      .map(({ id }) => id)
      .join("");
  assert.equal(shown("d", 2), "df");
  assert.equal(shown("d", 3), "df", "the count can lag behind a deletion");
  assert.equal(shown("older", 40), "cdf");
  assert.equal(shown("deleted", 1), "f");
});
