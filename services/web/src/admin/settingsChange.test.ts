import assert from "node:assert/strict";
import { test } from "node:test";
import type { Settings } from "../relay/schema";
import { confirmationOf, effectiveChange } from "./settingsChange";

test("effectiveChange drops unchanged and read-only settings", () => {
  const current = { name: "a", description: "b", agents: "admit", editable: ["name", "description"] };
  assert.deepEqual(effectiveChange(current, { name: "a", description: "", agents: "" }), { description: "" });
});

test("confirmationOf asks only before exposing or deleting data", () => {
  const cases: [Settings, Settings, string?][] = [
    [{ access: "closed" }, { access: "open" }, "Open community"],
    [{ access: "open" }, { access: "public" }, "Make public"],
    [{ access: "public" }, { access: "open" }],
    [{ access: "open" }, { access: "closed" }],
    [{ retention_days: 0 }, { retention_days: 365 }, "Shorten retention"],
    [{ retention_days: 90 }, { retention_days: 30 }, "Shorten retention"],
    [{ retention_days: 30 }, { retention_days: 90 }],
    [{ retention_days: 30 }, { retention_days: 0 }],
  ];
  for (const [current, change, want] of cases) assert.equal(confirmationOf(current, change)?.submit, want);
});

test("effectiveChange gives each value the type of its setting", () => {
  const stored = { retention_days: 30, token_days: 7, key_export: false, default_channels: ["a"] };
  const edits = { retention_days: "", token_days: "7", key_export: "true", default_channels: [] };
  assert.deepEqual(effectiveChange({ ...stored, editable: Object.keys(stored) }, edits), {
    retention_days: 0,
    key_export: true,
    default_channels: [],
  });
});

test("confirmationOf warns of every risk of one change", () => {
  const dialog = confirmationOf(
    { access: "closed" },
    { access: "open", retention_days: 9, legal_hold: true },
  );
  assert.equal(dialog?.warnings.length, 3);
});
