import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { preloadScripts, ScriptError, script } from "./scripts";

test("a script that has failed is imported again, and then only once", async () => {
  let calls = 0;
  const importer = async () => {
    if (++calls === 1) throw new TypeError("Importing a module script failed.");
    return { default: calls };
  };
  const load = script(importer, "default", { preload: false });
  await assert.rejects(load(), ScriptError);
  assert.deepEqual(await Promise.all([load(), load()]), [{ default: 2 }, { default: 2 }]);
});

test("preloading includes the scripts that a loaded script declares", async () => {
  const loaded: string[] = [];
  const declare = (name: string, preload: boolean, evaluate = () => {}) => {
    const importer = async () => ({ default: [loaded.push(name), evaluate()] });
    script(importer, "default", { preload });
  };
  declare("large", false);
  declare("screen", true, () => declare("nested", true));
  await preloadScripts();
  assert.deepEqual(loaded, ["screen", "nested"]);
});

test("no module loads a script in a way that cannot recover", () => {
  const root = new URL("..", import.meta.url);
  const unguarded = /(?<!(?:script|lazy)\(\s*\(\) => )import\(|\b(lazy|Suspense)\b[^;]* from "react"/;
  const offenders = readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((path) => /\.tsx?$/.test(path) && !/\.test\.|^relay\/scripts|^ui\/(lazy|Boundary)/.test(path))
    .filter((path) => unguarded.test(readFileSync(new URL(path, root), "utf8")));
  assert.deepEqual(offenders, [], "use script from relay/scripts.ts, lazy from ui/lazy.tsx and a Boundary");
});
