import assert from "node:assert/strict";
import { test } from "node:test";
import { shortcutOf } from "./keys";

test("a shortcut has the same name in every layout", () => {
  for (const [layout, key, code, shiftKey, expected] of [
    ["US", "k", "KeyK", false, "Mod+K"],
    ["US with Caps Lock", "K", "KeyK", false, "Mod+K"],
    ["Dvorak", "k", "KeyV", false, "Mod+K"],
    ["Dvorak", "t", "KeyK", false, "Mod+T"],
    ["German", "/", "Digit7", true, "Mod+/"],
    ["German", "-", "Slash", false, "Mod+-"],
    ["Arabic", "ن", "KeyK", false, "Mod+K"],
    ["Arabic", "لا", "KeyB", false, "Mod+B"],
    ["Arabic", "]", "KeyF", true, "Mod+Shift+F"],
    ["Arabic", "ظ", "Slash", false, "Mod+/"],
    ["Russian", "А", "KeyF", true, "Mod+Shift+F"],
    ["Turkish", "ı", "KeyI", false, "Mod+I"],
  ] as const) {
    const event = { key, code, shiftKey, ctrlKey: true, metaKey: false, altKey: false };
    assert.equal(shortcutOf(event), expected, `${layout}: ${key}`);
  }
});
