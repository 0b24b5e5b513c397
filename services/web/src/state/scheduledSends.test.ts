import assert from "node:assert/strict";
import { test } from "node:test";
import type { Event } from "../relay/events";
import { noSends, retryOf, sendsOf, withInstruction, withStatus } from "./scheduledSends";

const event = (tags: string[][], content = "", created_at = 1) =>
  ({ id: "", tags, content, created_at }) as Event;
const instruction = (id: string, content: string, createdAt = 1) =>
  event([["d", id]], content && JSON.stringify(event([], content)), createdAt);
const status = (id: string, outcome: string, reason = "") =>
  event([
    ["d", `author:${id}`],
    ["status", outcome],
    ["reason", reason],
  ]);

test("lists the latest text of pending and failed sends", () => {
  const instructions = [
    instruction("edited", "new", 2),
    instruction("edited", "old"),
    instruction("canceled", "text"),
    instruction("canceled", "", 2),
    instruction("sent", "text"),
    instruction("failed", "kept"),
    instruction("missed", "late"),
    event([["d", "malformed"]], '{"tags":[1],"content":"","created_at":1}'),
  ];
  const statuses = [
    status("sent", "sent"),
    status("failed", "failed", "archived"),
    status("missed", "missed"),
  ];
  const known = statuses.reduce(withStatus, instructions.reduce(withInstruction, noSends));
  assert.deepEqual(
    sendsOf(known).map(({ message, failure }) => [message.content, failure]),
    [
      ["new", undefined],
      ["kept", "archived"],
      ["late", "missed"],
    ],
  );
});

test("drops a failed send that any device has tried again", () => {
  const failed = withStatus(
    withInstruction(noSends, instruction("a", "text")),
    status("a", "failed", "archived"),
  );
  const ids = (known: typeof failed) => sendsOf(known).map(({ id }) => id);
  assert.deepEqual(ids(failed), ["a"]);
  assert.deepEqual(ids(withInstruction(failed, instruction(retryOf("a"), "text"))), [retryOf("a")]);
  assert.deepEqual(ids(withStatus(failed, status(retryOf("a"), "sent"))), []);
});
