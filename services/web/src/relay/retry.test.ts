import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { settle } from "../state/testing";
import { RelayError } from "./errors";
import { HttpError, request } from "./http";
import { backoffMs, hintMs, retry } from "./retry";

test("the delay doubles up to a limit, and half of it is random", (t) => {
  const delays = (random: number) => {
    t.mock.method(Math, "random", () => random);
    return [1, 2, 3, 2000].map((failures) => backoffMs(failures));
  };
  assert.deepEqual(delays(0), [250, 500, 1000, 7500]);
  assert.deepEqual(delays(1), [500, 1000, 2000, 15_000]);
});

test("the hint comes from a message or from Retry-After", async () => {
  assert.equal(hintMs(new RelayError("rate-limited: quota exceeded; retry in 7s")), 7000);
  const refusal = (value: string) => {
    const send = async () => new Response("", { status: 503, headers: { "Retry-After": value } });
    return request("http://relay", {}, send).catch(hintMs);
  };
  assert.equal(await refusal("9"), 9000);
  assert.equal(await refusal("soon"), 0);
});

test("retry waits for the hint, and stops at a permanent error", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const errors = [new HttpError(503, "retry in 5s"), new HttpError(403, "denied")];
  const failed = assert.rejects(
    retry(() => Promise.reject(errors.shift())),
    /denied/,
  );
  await settle();
  t.mock.timers.tick(5000);
  await settle();
  assert.equal(errors.length, 1);
  t.mock.timers.tick(500);
  await failed;
});

test("no other module has a retry delay of its own", () => {
  const root = new URL("..", import.meta.url);
  const ownDelay = /const \w*(retry|backoff)\w*Ms\b|errorRetryInterval|\*\* failures/i;
  const offenders = readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((path) => /\.tsx?$/.test(path) && !path.startsWith("relay/retry."))
    .filter((path) => ownDelay.test(readFileSync(new URL(path, root), "utf8")));
  assert.deepEqual(offenders, [], "use retry or backoffMs from relay/retry.ts");
});
