import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const source = join(import.meta.dirname, "../../src"); // this file runs from build/test

// Imports of types count too, because a reader has to follow them.
test("the modules of the package have no import cycle", () => {
  const checked = new Set<string>();
  function visit(name: string, importers: string[]): void {
    const chain = [...importers, name];
    assert.ok(!importers.includes(name), `these imports lead to a cycle: ${chain.join(" -> ")}`);
    if (checked.has(name)) return;
    checked.add(name);
    const code = readFileSync(join(source, `${name}.ts`), "utf8");
    for (const imported of code.match(/(?<="\.\/).+?(?=\.js")/g) ?? []) visit(imported, chain);
  }
  visit("index", []);
  assert.ok(checked.has("session"), "the search did not follow the imports to session.ts");
});
