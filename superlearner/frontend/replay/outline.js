// Which steps of a replay are listed: its folds open and close, and a search looks inside them.

/** @import {Mark, Step} from "../generated/replay.js" */

/**
 * @typedef {object} Entry A listed step.
 * @property {Step} step
 * @property {number} top The index in the view of the step, or of its fold.
 * @property {number} leaf Its index among all unfolded steps; a fold has that of its last.
 * @typedef {{text: string, lane: number}} Query The lane is -1 for all.
 */

/** @type {(step: Step) => number[]} */
export const lanesOf = ({ marks }) => marks.flatMap(({ lane, to, toward }) => [lane, to, toward ?? lane]);

/** @type {(query: Query) => boolean} */
export const isSearch = ({ text, lane }) => Boolean(text) || lane >= 0;

/** @type {(step: Step, query: Query) => boolean} */
function matches(step, { text, lane }) {
  const words = [step.text, ...step.marks.flatMap(({ label, note, content }) => [label, note, content])].join(
    "\n",
  );
  return (lane < 0 || lanesOf(step).includes(lane)) && words.toLowerCase().includes(text.toLowerCase());
}

/**
 * @param {Step[]} steps
 * @param {Set<number>} open The folds that are open.
 * @param {Query} query
 * @returns {Entry[]}
 */
export function outline(steps, open, query) {
  let leaves = 0;
  return steps.flatMap((step, top) => {
    const parts = (step.steps ?? [step]).map((part) => ({ step: part, top, leaf: leaves++ }));
    if (isSearch(query)) return parts.filter((part) => matches(part.step, query));
    return open.has(top) ? parts : [{ step, top, leaf: leaves - 1 }];
  });
}

/**
 * Remove the lanes that none of the steps touches.
 * @param {string[]} lanes
 * @param {Step[]} steps
 */
export function withoutIdleLanes(lanes, steps) {
  const used = [...new Set(steps.flatMap(lanesOf))].sort((a, b) => a - b);
  return withLanes(used, lanes, steps);
}

/**
 * Order the lanes so that those of a step, and of the steps around it, come first.
 * @param {string[]} lanes
 * @param {Step[]} steps
 * @param {number} index
 * @param {number} room How many lanes are in view at a time.
 */
export function gatheredLanes(lanes, steps, index, room) {
  const byDistance = [...steps.keys()].sort((a, b) => Math.abs(a - index) - Math.abs(b - index));
  const nearest = [...new Set(byDistance.flatMap((other) => lanesOf(steps[other])))];
  const first = nearest.slice(0, room).sort((a, b) => a - b);
  return [...new Set([...first, ...nearest, ...lanes.keys()])];
}

/**
 * Keep these lanes, in this order.
 * @param {number[]} used
 * @param {string[]} lanes
 * @param {Step[]} steps
 */
export function withLanes(used, lanes, steps) {
  const rows = new Map(used.map((lane, row) => [lane, row]));
  /** @type {(mark: Mark) => Mark} */
  const moved = (mark) => ({
    ...mark,
    lane: rows.get(mark.lane) ?? 0,
    to: rows.get(mark.to) ?? 0,
    toward: rows.get(mark.toward ?? -1) ?? null,
  });
  return {
    lanes: used.map((lane) => lanes[lane]),
    steps: steps.map((step) => ({ ...step, marks: step.marks.map(moved) })),
  };
}
