import assert from "node:assert/strict";
import { test } from "node:test";
import { History } from "./history";
import { attach, cachedHistory, forgetHistories, maxCached, noteVersion } from "./messages";
import { fakeEvent } from "./testing";

/** Opens a channel, and returns the function that leaves it. */
async function visit(channel: string) {
  const page = { entries: [fakeEvent("1")], hasOlder: false, hasNewer: false };
  const history = new History(
    { channel },
    { fetchPage: async () => page, hasReplies: () => false, schedule: () => {} },
  );
  const leave = attach(history);
  await history.open();
  return leave;
}

const isCached = (channel: string) => Boolean(cachedHistory({ channel }));

test("the cache keeps the most recent histories", async () => {
  for (let i = 0; i <= maxCached; i++) (await visit(String(i)))();
  await visit("on screen");
  assert.deepEqual(["0", "1", String(maxCached)].map(isCached), [false, true, true]);
});

test("a channel that is lost while it is on screen is not cached", async () => {
  const leave = await visit("lost");
  forgetHistories((channel) => channel === "lost");
  leave();
  assert.ok(!isCached("lost"));
});

test("a cached channel is fetched again only under another version", async () => {
  let pages = 0;
  const fetchPage = async () => {
    pages++;
    return { entries: [fakeEvent("1")], hasOlder: false, hasNewer: false };
  };
  const history = new History(
    { channel: "versioned" },
    { fetchPage, hasReplies: () => false, schedule: () => {} },
  );
  const leave = attach(history);
  await history.open();
  leave();
  const counts: number[] = [];
  for (const version of ["a", "a", "b", "b"]) {
    noteVersion("versioned", version);
    await history.check(["1"]);
    counts.push(pages);
  }
  assert.deepEqual(counts, [1, 1, 2, 2]);
});
