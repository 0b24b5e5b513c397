import assert from "node:assert/strict";
import { test } from "node:test";
import { type Command, calledIn, completeCommand, hasValidArguments } from "./commands";

const deploy: Command = {
  name: "deploy",
  description: "Release",
  usage: "/deploy <api|web> <version> [note...]",
  arguments: [
    { name: "service", values: ["api", "web"] },
    { name: "version" },
    { name: "note", optional: true, rest: true },
  ],
};
const status: Command = { name: "status", description: "", usage: "/status", arguments: [] };
const commands = [deploy, status];

test("a command is called by its whole name", () => {
  assert.equal(calledIn(commands, " /Deploy api"), deploy);
  assert.equal(calledIn(commands, "／status"), status);
  for (const text of ["/deployment", "deploy", "see /deploy", ""])
    assert.equal(calledIn(commands, text), undefined);
});

test("arguments are checked", () => {
  for (const text of ["/deploy api 1.5", "/deploy  web\n2 a long note "])
    assert.ok(hasValidArguments(deploy, text));
  for (const text of ["/deploy", "/deploy api", "/deploy db 1", "/deploy API 1"])
    assert.ok(!hasValidArguments(deploy, text), text);
  assert.ok(!hasValidArguments(status, "/status now"));
});

test("an argument can be quoted", () => {
  for (const text of ['/deploy "api" "1.5 beta"', "/deploy api “1.5 beta”", '/deploy api 1 "a note'])
    assert.ok(hasValidArguments(deploy, text), text);
  for (const text of ['/deploy api "1.5 beta', '/deploy api ""', '/deploy "api web" 1'])
    assert.ok(!hasValidArguments(deploy, text), text);
});

test("names and values are completed", () => {
  const texts = (head: string) => completeCommand(commands, head).options.map(({ text }) => text);
  assert.deepEqual(texts("/"), ["/deploy", "/status"]);
  assert.deepEqual(texts("/De"), ["/deploy"]);
  assert.deepEqual(texts("/deploy "), ["api", "web"]);
  assert.deepEqual(texts("/deploy W"), ["web"]);
  for (const head of ["", "de", "a /", "/deploy api ", "/other a"]) assert.deepEqual(texts(head), [], head);
});
