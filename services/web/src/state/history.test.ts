import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Event } from "../relay/events";
import { HttpError } from "../relay/http";
import { type Anchor, History, maxRows, type Page } from "./history";
import { deletionOf, fakeEvent, settle } from "./testing";
import { isPlaceholder, placeholder } from "./timeline";

const ids = (rows: Event[]) => rows.map(({ id }) => id);

/** A channel whose live events and responses are delivered only when told to. Clocks run backward. */
function setUp(count: number, pageSize = 4) {
  const log: Event[] = [];
  const events: Event[] = [];
  const responses: (() => void)[] = [];
  let posted = 0;
  const post = () => {
    const event = fakeEvent(String(posted), { created_at: -posted });
    posted++;
    log.push(event);
    events.push(event);
    return event;
  };
  const remove = (index: number) => {
    for (const { id } of log.splice(index, 1)) events.push(deletionOf(id));
  };
  const read = ({ before, after, around }: Anchor): Page => {
    const anchor = before ?? after ?? around;
    const index = log.findIndex(({ id }) => id === anchor);
    if (anchor && index < 0) throw new HttpError(404, "not found");
    let start = (anchor ? index : log.length) - pageSize;
    if (after) start = index + 1;
    if (around) start = index - pageSize / 2;
    const end = start + pageSize;
    return { entries: log.slice(Math.max(start, 0), end), hasOlder: start > 0, hasNewer: end < log.length };
  };
  const history = new History(
    { channel: "a" },
    {
      fetchPage: async (anchor) => {
        const page = read(anchor);
        await new Promise<void>((resolve) => responses.push(resolve));
        return page;
      },
      hasReplies: (id) => id === "root",
      schedule: (invalidate) => invalidate(),
    },
  );
  const deliver = () => {
    for (const event of events.splice(0, 1)) history.receive(event);
  };
  const respond = async () => {
    await settle();
    responses.shift()?.();
    await settle();
  };
  const drain = async () => {
    await settle();
    while (events.length + responses.length > 0) {
      deliver();
      await respond();
    }
  };
  for (let i = 0; i < count; i++) post();
  events.length = 0;
  return { log, history, post, remove, deliver, respond, drain };
}

for (const [row, rows] of [
  [undefined, ["6", "7", "8", "9", "10"]],
  ["7", ["6", "7", "8", "9", "10"]],
  ["2", ["0", "1", "2", "3"]],
] as const) {
  test(`a window that is opened ahead waits for its row (${row}), and misses no live event`, async () => {
    const { history, post, drain } = setUp(10);
    let arrive = (_row?: string) => {};
    void history.openAhead(new Promise((resolve) => (arrive = resolve)));
    post();
    await drain();
    assert.equal(history.store.getState().opening, undefined);
    arrive(row);
    await drain();
    assert.deepEqual([ids(history.rows), history.store.getState().opening?.row], [rows, row]);
  });
}

const action = fc.constantFrom(
  "post",
  "post",
  "remove",
  "deliver",
  "respond",
  "older",
  "newer",
  "open",
  "latest",
  "check",
);

test("the window is always a gapless part of the channel, in arrival order", () =>
  fc.assert(
    fc.property(fc.array(fc.tuple(action, fc.nat(40)), { maxLength: 60, size: "max" }), async (steps) => {
      const { log, history, post, remove, deliver, respond, drain } = setUp(12);
      void history.open();
      for (const [name, n] of steps) {
        const actions = {
          post,
          deliver,
          respond,
          remove: () => remove(n % log.length),
          older: () => void history.loadOlder(),
          newer: () => void history.loadNewer(),
          open: () => void history.open(String(n)),
          check: () => {
            history.invalidate();
            void history.check(ids(history.rows).slice(n % 8, (n % 8) + 2));
          },
          latest: () => void history.open(),
        };
        await actions[name]();
      }
      await drain();
      const { rows, hasOlder, hasNewer } = history.store.getState();
      const start = ids(log).indexOf(rows[0]?.id ?? "");
      if (rows.length > 0) assert.deepEqual(ids(rows), ids(log.slice(start, start + rows.length)));
      if (rows.length > 0 && !hasOlder) assert.equal(start, 0);
      if (rows.length > 0 && !hasNewer) assert.equal(rows.at(-1), log.at(-1));
    }),
    { numRuns: 500, seed: 1 },
  ));

test("paging through a long channel in both directions keeps a bounded window", async () => {
  const { log, history, drain } = setUp(2000, 50);
  void history.open("1000");
  await drain();
  for (const [more, load, end] of [
    ["hasOlder", history.loadOlder, 0],
    ["hasNewer", history.loadNewer, -1],
  ] as const) {
    while (history.store.getState()[more]) {
      void load();
      await drain();
      history.trim(history.rows.at(end)?.id ?? "");
      assert.ok(history.rows.length <= maxRows);
    }
    assert.equal(history.rows.at(end), log.at(end));
  }
});

test("trimming around the user's unsent message keeps the newest rows", async () => {
  const { history, log, post, drain } = setUp(0);
  void history.open();
  await drain();
  for (let i = 0; i <= maxRows; i++) post();
  await drain();
  history.trim("unsent");
  assert.ok(history.rows.length < maxRows);
  assert.equal(history.rows.at(-1), log.at(-1));
});

test("an acknowledged message is shown once, and takes its place when it is delivered", async () => {
  const { history, post, drain } = setUp(0);
  void history.open();
  await drain();
  post();
  history.acknowledge(post());
  assert.deepEqual(ids(history.rows), ["1"]);
  await drain();
  assert.deepEqual(ids(history.rows), ["0", "1"]);
});

test("a deleted message with replies leaves a placeholder", async () => {
  const { history, drain } = setUp(1);
  void history.open();
  await drain();
  for (const event of [fakeEvent("root"), deletionOf("root"), deletionOf("root"), deletionOf("0")])
    history.receive(event);
  assert.deepEqual(
    history.rows.map((row) => [row.id, isPlaceholder(row)]),
    [["root", true]],
  );
});

test("a placeholder is an anchor, until its thread is gone", async () => {
  const fetchPage = async ({ before }: Anchor) => {
    if (before === "gone") throw new HttpError(404, "not found");
    const entries = before ? [fakeEvent("older")] : [placeholder("gone", 1), placeholder("root", 2)];
    return { entries, hasOlder: !before, hasNewer: false };
  };
  const history = new History({ channel: "a" }, { fetchPage, hasReplies: () => true, schedule: () => {} });
  await history.open();
  await history.loadOlder();
  assert.deepEqual(ids(history.rows), ["older", "root"]);
});

test("checking the rows on screen repairs changes that had no live event", () =>
  fc.assert(
    fc.property(fc.array(fc.nat(20)), fc.boolean(), async (erased, hasGap) => {
      const { log, history, post, drain } = setUp(20);
      for (const load of [() => history.open(), history.loadOlder, history.loadOlder]) {
        void load();
        await drain();
      }
      for (const index of erased) log.splice(index, 1);
      log.splice(-1, 0, fakeEvent("restored"));
      if (hasGap) {
        history.interrupt();
        for (let i = 0; i < 6; i++) log.push(fakeEvent(`missed ${i}`));
      }
      post();
      history.invalidate();
      for (let i = 0; i < 20; i++) {
        void history.check(ids(history.rows));
        void history.loadNewer();
        await drain();
      }
      assert.ok(history.rows.length > 0);
      assert.deepEqual(ids(history.rows), ids(log.slice(-history.rows.length)));
    }),
    { numRuns: 200, seed: 1 },
  ));

test("reopening makes a request only after the window was invalidated", async () => {
  const { log, history, drain } = setUp(3);
  void history.open();
  await drain();
  log.splice(1, 1);
  const reopen = async () => {
    void history.reopen();
    void history.check(ids(history.rows));
    await drain();
    return ids(history.rows);
  };
  assert.deepEqual(await reopen(), ["0", "1", "2"]);
  history.invalidate();
  assert.deepEqual(await reopen(), ["0", "2"]);
});
