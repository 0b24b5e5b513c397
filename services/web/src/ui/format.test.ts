import assert from "node:assert/strict";
import { test } from "node:test";
import { RelayError } from "../relay/errors";
import { describeError, formatDateTime, formatDay, formatRecent, showInvisible } from "./format";

test("describeError goes by the code, whatever the text", () => {
  assert.match(describeError(new RelayError("invalid: reworded", "last_owner")), /needs an owner/);
  assert.equal(
    describeError(new RelayError("invalid: channel is archived", "invalid")),
    "Channel is archived",
  );
  assert.equal(describeError(new Error("no code")), "No code");
  assert.equal(
    describeError(new RelayError("restricted: reworded 1900000000", "user_timed_out")),
    `An admin has timed you out until ${formatDateTime(1_900_000_000)}.`,
  );
});

for (const [code, message, shown] of [
  [
    "invalid",
    "max_uses has the wrong type or is out of range; send an integer",
    "Check the field “Maximum uses”.",
  ],
  ["invalid", "max_uses must be at most 10000", "“Maximum uses” must be at most 10000"],
  ["invalid", "daily_tokens must not be negative", "Daily tokens must not be negative"],
  ["invalid", "invalid: missing or invalid p tag", "The relay did not accept this."],
  [
    "owner_conflict",
    "owner_conflict: the community has a different owner",
    "The community has a different owner",
  ],
  [
    "text_too_long",
    "content exceeds 4096 bytes (got 5000)",
    "A text is too long. Shorten it to 4,096 bytes.",
  ],
  [
    "command_taken",
    'the workflow "Ship \\"it\\"" already has the command /ship',
    'The workflow “Ship "it"” already has this command.',
  ],
  ["not_found", "", "This does not exist, or you cannot see it."],
  ["forbidden", "some_code", "You are not allowed to do this."],
  ["internal", "error: internal (ref 1a2b3c4d)", "Something went wrong on the relay. Try again. (1a2b3c4d)"],
  ["conflict", 'the branch "my_fix" has moved', 'The branch "my_fix" has moved'],
  ["operator_required", "first set approved_client_id=x", "First set approved_client_id=x"],
] as const) {
  test(`describeError words ${code}: ${message}`, () =>
    assert.equal(describeError(new RelayError(message, code)), shown));
}

test("describeError leaves the app's own messages alone", () => {
  assert.equal(
    describeError("notes: the file my_notes is too large"),
    "Notes: the file my_notes is too large",
  );
});

test("showInvisible escapes what could hide part of a command", () => {
  assert.equal(showInvisible("é\n\tls\r\u202e\u{e0041}\u3164"), "é\n\tls\\u{d}\\u{202e}\\u{e0041}\\u{3164}");
  assert.equal(showInvisible("ls -l\u00a0# a"), "ls -l\\u{a0}# a");
});

test("a date has only the parts that differ from today's", (t) => {
  const at = (year: number, month: number, day: number) => new Date(year, month, day, 9).getTime() / 1000;
  t.mock.method(Date, "now", () => at(2030, 2, 1) * 1000);
  assert.equal(formatDay(at(2030, 2, 1)), "Today");
  assert.equal(formatDay(at(2030, 1, 28)), "Yesterday");
  assert.match(formatRecent(at(2030, 1, 28)), /^Yesterday, /);
  for (const format of [formatDay, formatRecent]) {
    assert.doesNotMatch(format(at(2030, 0, 5)), /2030|Yesterday/);
    assert.match(format(at(2029, 2, 1)), /2029/);
  }
});

test("times follow a change of the time zone", (t) => {
  const original = process.env.TZ;
  t.after(() => Object.assign(process.env, { TZ: original ?? "" }));
  process.env.TZ = "UTC";
  const before = formatDateTime(1_900_000_000);
  process.env.TZ = "Etc/GMT+5";
  assert.equal(formatDateTime(1_900_000_000 + 5 * 3600), before);
});
