import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Channel } from "../state/channels";
import { arrange, visibleRows } from "./arrange";

const anyChannel = fc.record({
  type: fc.constantFrom("open", "direct", "direct"),
  archived: fc.boolean(),
  hidden: fc.boolean(),
  unstarted: fc.boolean(),
  starred: fc.boolean(),
  section: fc.constantFrom(undefined, undefined, "work", "deleted"),
  unread: fc.nat(2),
  attention: fc.nat(1),
});

test("every unread channel has one row, or is counted by its collapsed section", async () => {
  const channels = fc.array(anyChannel, { maxLength: 200, size: "max" });
  const view = fc.record({ collapsed: fc.boolean(), onlyUnread: fc.boolean() });
  const property = fc.property(channels, view, (specs, view) => {
    const all = specs.map((spec, i) => ({ ...spec, id: String(i) }) as Channel & typeof spec);
    const specOf = (id: string) => all[Number(id)] as (typeof all)[number];
    const sections = arrange(all, {
      sections: [{ id: "work", name: "Channels", order: 0 }],
      assignments: Object.fromEntries(all.map(({ id, section }) => [id, section])),
      isStarred: (id) => specOf(id).starred,
      isHidden: (id) => specOf(id).hidden,
      lastUsed: ({ id }) => Number(id),
    });
    const rowOf = (channel: Channel) => {
      const { unread, attention } = specOf(channel.id);
      return { channel, current: false, unread, attention: Math.min(unread, attention) };
    };
    let signs = 0;
    for (const section of sections) {
      const { rows, hiddenUnread } = visibleRows(section, rowOf, view);
      signs += hiddenUnread + rows.filter(({ unread }) => unread > 0).length;
      assert.ok(view.collapsed || hiddenUnread === 0);
      assert.ok(!view.onlyUnread || rows.every(({ unread }) => unread > 0));
      assert.ok(rows.every(({ channel }) => specOf(channel.id).starred === (section.key === "Starred")));
    }
    assert.equal(signs, all.filter(({ unread }) => unread > 0).length);
    assert.equal(new Set(sections.map(({ key }) => key)).size, 4);
  });
  await fc.assert(property, { seed: 1 });
});
