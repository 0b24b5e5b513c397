import assert from "node:assert/strict";
import { test } from "node:test";
import { timeIn } from "./localTime";

const noon = Date.UTC(2027, 0, 4, 12) / 1000;

test("timeIn follows the zone's offset and its summer time", () => {
  assert.equal(timeIn("Asia/Kathmandu", noon), timeIn("UTC", noon + 5.75 * 3600));
  const july = noon + 182 * 86_400;
  assert.equal(timeIn("Europe/Berlin", july), timeIn("UTC", july + 2 * 3600));
  assert.notEqual(timeIn("Europe/Berlin", noon), timeIn("UTC", noon));
});

test("timeIn has no time for text that names no zone", () => {
  for (const zone of [undefined, "", "Mars/Olympus", "<b>", "__proto__", "UTC\0", "a/".repeat(1000)])
    assert.equal(timeIn(zone, noon), undefined, zone);
});
