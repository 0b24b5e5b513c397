import assert from "node:assert/strict";
import { test } from "node:test";
import { clockOffsetMs, observeDate } from "./clock";

test("observeDate changes the offset only if the response contradicts it", () => {
  const time = Date.UTC(2030, 0, 1);
  const header = new Date(time).toUTCString();
  observeDate(header, time + 900, time + 950);
  observeDate(header, time - 60_000, time + 60_000); // a slow request
  observeDate(null, 0, 0);
  observeDate("soon", 0, 0);
  assert.equal(clockOffsetMs(), 0);

  observeDate(header, time - 75_100, time - 75_000);
  assert.equal(clockOffsetMs(), 75_500);
  observeDate(header, time + 400, time + 500);
  assert.equal(clockOffsetMs(), 0);
});
