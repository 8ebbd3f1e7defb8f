// The file of `superlearner.teaching.Progress`. An import merges it by the same rules as `sl.progress().load`.

/** @import {Entry, Step} from "../../generated/course.js" */

/** @typedef {Record<string, Partial<Entry>>} SavedEntries By question id. Earlier releases wrote fewer fields. */

/**
 * @typedef {object} Progress The parts of the file that the browser reads.
 * @property {string} [learner]
 * @property {Record<string, SavedEntries>} [lessons]
 * @property {Record<string, Record<string, Record<string, object>>>} [predictions] By lesson, notebook and id.
 */

export const PROGRESS = "progress.json";
/** @type {Entry["outcome"][]} From worst to best. */
const OUTCOMES = ["not tried", "crashed", "wrong", "passed"];

/**
 * @param {any} value
 * @param {number} depth
 * @returns {boolean} Whether this is an object of objects, `depth` levels deep.
 */
function isNested(value, depth) {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  return depth === 1 || Object.values(value).every((inner) => isNested(inner, depth - 1));
}

/** @param {Partial<Entry>} entry */
function isEntry({ tries = 0, hints = 0, best_steps, sure, mistake, outcome, first }) {
  return (
    [tries, hints, best_steps ?? 0].every(Number.isSafeInteger) &&
    [sure, mistake].every((text) => typeof (text ?? "") === "string") &&
    [outcome, first].every((one) => OUTCOMES.includes(one ?? "not tried"))
  );
}

/** @param {any} progress Return whether Python would accept it. */
export function isProgress(progress) {
  if (progress?.version !== 1) return false;
  const { lessons = {}, predictions = {} } = progress;
  return (
    isNested(predictions, 4) &&
    isNested(lessons, 3) &&
    Object.values(lessons).flatMap(Object.values).every(isEntry)
  );
}

/**
 * Return how many questions are done.
 * @param {Step["required"]} questions By id, the outcomes that count as done, from Python's `done_outcomes`.
 * @param {SavedEntries} entries One lesson's.
 */
export function countDone(questions, entries) {
  // In files of the first release, a later failure may have overwritten a pass, but not its time.
  const outcome = (/** @type {string} */ id) => (entries[id]?.passed_at ? "passed" : entries[id]?.outcome);
  return Object.entries(questions).filter(([id, outcomes]) => outcomes.some((one) => one === outcome(id)))
    .length;
}

/**
 * Return the keys of both objects; `combine` decides those that they share.
 * @template T
 * @param {Record<string, T> | undefined} a
 * @param {Record<string, T> | undefined} b
 * @param {(a: T, b: T) => T} combine
 */
function union(a, b, combine) {
  const all = new Map(Object.entries(a ?? {}));
  for (const [key, value] of Object.entries(b ?? {})) {
    const other = all.get(key);
    all.set(key, other === undefined ? value : combine(other, value));
  }
  return Object.fromEntries(all);
}

/**
 * The best outcome and the earlier first try count. A field that is unknown here keeps its later value.
 * @param {Partial<Entry>} earlier
 * @param {Partial<Entry>} later
 * @returns {Partial<Entry>}
 */
function mergeEntries(earlier, later) {
  /** @type {<Name extends keyof Entry>(name: Name) => NonNullable<Partial<Entry>[Name]>[]} */
  const values = (name) => [earlier[name], later[name]].flatMap((value) => (value ? [value] : []));
  const least = (/** @type {"passed_at" | "best_steps"} */ name) =>
    values(name).length ? Math.min(...values(name)) : null;
  const { first, sure } = earlier.first ? earlier : later;
  return {
    ...earlier,
    ...later,
    outcome: OUTCOMES.findLast((outcome) => values("outcome").includes(outcome)),
    first,
    sure,
    tries: Math.max(0, ...values("tries")),
    hints: Math.max(0, ...values("hints")),
    revealed: values("revealed").length > 0,
    mistake: values("mistake")[0],
    passed_at: least("passed_at"),
    best_steps: least("best_steps"),
  };
}

/**
 * @param {Progress} imported
 * @param {Progress} own
 */
export function mergeProgress(imported, own) {
  return {
    ...imported,
    ...own,
    learner: imported.learner ?? own.learner,
    lessons: union(imported.lessons, own.lessons, (a, b) => union(a, b, mergeEntries)),
    predictions: union(imported.predictions, own.predictions, (a, b) =>
      union(a, b, (theirs, ours) => ({ ...theirs, ...ours })),
    ),
  };
}
