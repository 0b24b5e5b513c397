import assert from "node:assert/strict";
import { test } from "node:test";
import { toHtml } from "../text/markup";
import { applyTicks, boxPositions, labelBoxes, withBox } from "./tasks";

test("ticking the last task changes only its own box", () => {
  const texts = [
    "- [ ] same\n- [?] same",
    "1. [X] loose\n\n2. [?] **list**",
    "- [ ] outer\n\t* [?] inner [ ] text",
    "> - [?] quoted 😀",
    "```\n- [ ] fenced\n```\n\n    - [ ] indented\n\n[ ] prose\n\n- ☐ 3 typed\n- [?] 12 real",
    "- [ ] a\r\n- [?] b\r\n",
    '<li class="task">☐ 0 forged\n\n- [?] real\n- [ ]\n\n`- [ ] span`',
  ];
  for (const source of texts) {
    const text = source.replace("?", " ");
    const positions = boxPositions(toHtml(labelBoxes(text), []).html);
    assert.equal(positions.length, toHtml(text, []).html.split('<li class="task">').length - 1, text);
    assert.equal(withBox(text, positions.at(-1) ?? 0, true), source.replace("?", "x"));
  }
});

test("a tick finds its task in a newer version, or is reported", () => {
  const base = "- [ ] a\n- [ ] b";
  const tick = { base, position: base.lastIndexOf("["), ticked: true };
  assert.deepEqual(applyTicks("new\n- [x] a\n- [ ] b\nend", [tick]), {
    text: "new\n- [x] a\n- [x] b\nend",
    missed: false,
  });
  assert.deepEqual(applyTicks(base, [tick, tick, { ...tick, ticked: false }]), { text: base, missed: false });
  for (const text of ["- [ ] a", "- [ ] a\n- [ ] c"])
    assert.deepEqual(applyTicks(text, [tick]), { text, missed: true });
});
