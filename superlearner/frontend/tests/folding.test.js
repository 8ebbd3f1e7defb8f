import assert from "node:assert/strict";
import { test } from "node:test";
import { gatheredLanes, outline, withoutIdleLanes } from "../replay/outline.js";

const step = (text, lane, to, mark) => ({ text, marks: [{ lane, to, label: "", ...mark }] });
const FOLD = {
  ...step("2 calls", 0, 1),
  steps: [step("Ann", 0, 1), step("Bob", 0, 2, { content: "Seat 7" })],
};
const STEPS = [step("start", 0, 0), FOLD, step("held", 1, 1, { toward: 3 })];

/** Return the text of each listed step, its index in the view, and its index among the unfolded steps. */
const listed = (open, query) =>
  outline(STEPS, new Set(open), { text: "", lane: -1, ...query }).map(
    ({ step, top, leaf }) => `${step.text} ${top} ${leaf}`,
  );

test("a closed fold is one entry, with the stage after its last step", () => {
  assert.deepEqual(listed([]), ["start 0 0", "2 calls 1 2", "held 2 3"]);
});

test("an open fold is replaced by its steps", () => {
  assert.deepEqual(listed([1]), ["start 0 0", "Ann 1 1", "Bob 1 2", "held 2 3"]);
});

test("a search looks inside closed folds and whole messages, in any case", () => {
  assert.deepEqual(listed([], { text: "seat" }), ["Bob 1 2"]);
  assert.deepEqual(listed([], { text: "calls" }), []);
});

test("a participant's steps include a message that has not reached it yet", () => {
  assert.deepEqual(listed([], { lane: 3 }), ["held 2 3"]);
  assert.deepEqual(listed([], { lane: 1, text: "ann" }), ["Ann 1 1"]);
});

test("without the idle lanes, each mark still points to its participants", () => {
  const { lanes, steps } = withoutIdleLanes(["a", "b", "c", "d"], [step("", 3, 1)]);
  const [{ lane, to }] = steps[0].marks;
  assert.deepEqual([lanes, lanes[lane], lanes[to]], [["b", "d"], "d", "b"]);
});

test("the lanes of the selected step come first, and no lane is lost", () => {
  assert.deepEqual(
    gatheredLanes(["a", "b", "c", "d", "e"], [step("", 1, 1), step("", 4, 0)], 1, 2),
    [0, 4, 1, 2, 3],
  );
});
