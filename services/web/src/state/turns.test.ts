import assert from "node:assert/strict";
import { test } from "node:test";
import { type Event, Kind } from "../relay/events";
import { receiveProgress, turnsIn, turnTimeoutMs } from "./turns";

function report(pubkey: string, content: object) {
  const tags = [["e", "root"]];
  receiveProgress({ kind: Kind.TurnProgress, pubkey, tags, content: JSON.stringify(content) } as Event);
}

const shown = () => turnsIn("root").map(({ agent, text }) => `${agent}: ${text}`);

test("a turn follows its own agent's events, until it is done or silent", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  report("scout", { turn: "1", text: "reading" });
  report("mallory", { turn: "1", done: true, plan: [null], text: {} });
  assert.deepEqual(shown(), ["scout: reading"]);

  report("scout", { turn: "1", done: true });
  report("scout", { turn: "1", text: "late" });
  assert.deepEqual(shown(), []);

  t.mock.timers.tick(1);
  report("scout", { turn: "2", text: "writing" });
  report("scout", { turn: "1", done: true });
  t.mock.timers.tick(turnTimeoutMs - 1);
  assert.deepEqual(shown(), ["scout: writing"]);
  t.mock.timers.tick(1);
  assert.deepEqual(shown(), []);
});
