import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { mock, test } from "node:test";

// Node has no document, location or addEventListener, so a module that uses one fails to load.
test("importing the state and relay modules has no side effects", async () => {
  const used: string[] = [];
  const spy = (name: string) => () => void used.push(name);
  Object.assign(globalThis, {
    localStorage: new Proxy({}, { get: (_, name) => spy(`localStorage.${String(name)}`) }),
    WebSocket: spy("WebSocket"),
  });
  mock.method(globalThis, "fetch", spy("fetch"));
  const { useConnection } = await import("../relay/socket");
  mock.method(useConnection, "subscribe", spy("onOnline"));
  for (const directory of [".", "../relay"]) {
    const files = readdirSync(new URL(directory, import.meta.url)).filter((name) => !name.includes(".test."));
    for (const name of files) await import(`${directory}/${name}`);
  }
  assert.deepEqual(used, []);
});
