import assert from "node:assert/strict";
import { test } from "node:test";
import { Reading } from "./reading";
import { fakeEvent } from "./testing";

const rows = ["a", "b", "c", "mine", "d"].map((id) =>
  fakeEvent(id, { pubkey: id === "mine" ? "me" : "other" }),
);
const unread = { first: "b", last: "d" };

test("the position stops before the first row that was never on screen", () => {
  const reading = new Reading("me");
  assert.equal(reading.advance(rows, unread, ["d"]), undefined);
  assert.equal(reading.advance(rows, unread, ["a", "b"]), "b");
  assert.equal(reading.advance(rows, unread, ["c"]), "d");
});

test("nothing is read while the first unread row is outside the window", () => {
  assert.equal(
    new Reading("me").advance(rows, { first: "older", last: "d" }, ["a", "b", "c", "d"]),
    undefined,
  );
});

test("rows that become unread again must be seen again", () => {
  const reading = new Reading("me");
  assert.equal(reading.advance(rows, unread, ["b", "c", "d"]), "d");
  assert.equal(reading.advance(rows, {}, ["b", "c", "d"]), undefined);
  assert.equal(reading.advance(rows, unread, []), undefined);
});

test("rows that were on screen count once the position reaches them", () => {
  const reading = new Reading("me");
  reading.advance(rows, { first: "trimmed", last: "d" }, ["b", "c"]);
  assert.equal(reading.advance(rows, unread, ["d"]), "d");
});
