import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { countDone, isProgress, mergeProgress } from "../site/work/progress.js";

// Python passes the same cases, in tests/teaching/export/test_merging_progress.py.
const CASES = JSON.parse(readFileSync(new URL("progress_cases.json", import.meta.url), "utf-8"));

const file = (entry, fields) => ({ version: 1, lessons: { lesson: entry ? { id: entry } : {} }, ...fields });
const withoutDefaults = (entry) => Object.fromEntries(Object.entries(entry).filter(([, value]) => value));

for (const [name, { imported, own, merged }] of Object.entries(CASES)) {
  test(name, () => {
    const once = mergeProgress(file(imported), file(own));
    const twice = mergeProgress(file(imported), once);
    assert.ok(isProgress(once));
    assert.deepEqual(withoutDefaults(once.lessons.lesson.id), merged);
    assert.deepEqual(withoutDefaults(twice.lessons.lesson.id), merged);
  });
}

test("fields that a later release has added are kept, and the learner's own win", () => {
  const imported = file({ theirs: 1, both: 1 }, { theirs: 1, both: 1 });
  const own = file({ ours: 2, both: 2 }, { ours: 2, both: 2 });
  const merged = mergeProgress(imported, own);
  for (const { theirs, ours, both } of [merged, merged.lessons.lesson.id]) {
    assert.deepEqual({ theirs, ours, both }, { theirs: 1, ours: 2, both: 2 });
  }
});

test("the imported learner id is adopted, if there is one", () => {
  const own = file(null, { learner: "own" });
  assert.equal(mergeProgress(file(null, { learner: "imported" }), own).learner, "imported");
  assert.equal(mergeProgress(file(), own).learner, "own");
});

test("pending predictions are merged, and the learner's own win", () => {
  const pending = (notebook) => file(null, { predictions: { lesson: { notebook } } });
  const { predictions } = mergeProgress(
    pending({ a: { choice: "old" }, b: { choice: "old" } }),
    pending({ a: { choice: "new" } }),
  );
  assert.deepEqual(predictions.lesson.notebook, { a: { choice: "new" }, b: { choice: "old" } });
});

test("a pass that the first release has overwritten still counts", () => {
  const entries = { old: { outcome: "wrong", passed_at: 5 }, failed: { outcome: "wrong" } };
  assert.equal(countDone({ old: ["passed"], failed: ["passed"], untried: ["passed"] }, entries), 1);
});

test("a damaged file is not progress", () => {
  const damaged = [null, { version: 2 }, file({ tries: "1" }), file({ outcome: "won" }), file([])];
  assert.deepEqual(damaged.filter(isProgress), []);
});
