import assert from "node:assert/strict";
import { test } from "node:test";
import { hasKeyword, isSilent } from "./notifications";

test("keywords match whole words", () => {
  const matches = (text: string) => hasKeyword(text, ["outage", "c++", "故障"]);
  for (const text of ["An OUTAGE.", "outages, then an outage", "use c++20", "服务故障了"])
    assert(matches(text), text);
  for (const text of ["outages", "éoutage", "abc++", ""]) assert(!matches(text), text);
});

test("quiet hours follow their time zone", () => {
  const quiet_hours = { start: "22:00", end: "07:00", time_zone: "Europe/Berlin" };
  const preferences = { channels: {}, keywords: [], paused_until: 0, updated_at: 0, quiet_hours };
  const silent = (time: string) => isSilent(preferences, Date.parse(`2030-${time}Z`) / 1000);
  for (const time of ["01-01T21:00", "01-01T23:30", "01-02T05:59", "07-01T20:00"]) assert(silent(time), time);
  for (const time of ["01-01T20:59", "01-02T06:00", "07-02T05:00"]) assert(!silent(time), time);
});
