import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import type { Event } from "../relay/events";
import type { TurnStatus } from "../relay/schema";
import { currentTurns, loadTurns, receiveProgress, setTurns } from "./turns";

const turn = (prompt: string, state: string, agent = "scout") => ({ agent, prompt, state }) as TurnStatus;
const report = (status: TurnStatus) => receiveProgress({ content: JSON.stringify(status) } as Event);
const shown = () => currentTurns().map(({ agent, prompt, state }) => `${agent} ${prompt} ${state}`);

beforeEach(() => setTurns([]));

test("a turn ends only with its own agent's event, and a late event does not revive it", () => {
  report(turn("a", "working"));
  report(turn("a", "done", "pilot"));
  assert.deepEqual(shown(), ["scout a working"]);
  report(turn("a", "done"));
  report(turn("a", "working"));
  assert.deepEqual(shown(), []);
});

test("a list drops the turns that it lacks, but not those that are newer", async () => {
  report(turn("b", "working"));
  await loadTurns(async () => {
    report(turn("c", "working"));
    report(turn("d", "queued"));
    return [turn("c", "queued")];
  });
  assert.deepEqual(shown(), ["scout c working", "scout d queued"]);
});
