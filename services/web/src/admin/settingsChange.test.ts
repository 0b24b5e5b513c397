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
