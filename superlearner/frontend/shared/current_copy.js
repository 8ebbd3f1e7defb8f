// Which lesson a notebook belongs to, and which of a lesson's copies is the current one. This is the rule of
// `superlearner.teaching.learner.current_copy`, which documents it. It needs no browser.

/** @typedef {Omit<import("../generated/course.js").ListedCopy, "update">} Copy */

const OPENS = /^\w+ *= *(?:\w+\.)*lesson\(\s*["']([^"'\n]{1,80})["']/m;
const PASSED = /^\[passed\] (.{1,200})/gm;

/** @param {string | string[]} lines */
const joined = (lines) => (typeof lines === "string" ? lines : lines.join(""));

/**
 * Return whether `sl.lesson(name)` can mean this lesson.
 * @param {string} lesson
 * @param {string} name
 */
function isCalled(lesson, name) {
  const [prefix] = lesson.split("_");
  if (/^\d+$/.test(name)) return /^\d+$/.test(prefix) && Number(prefix) === Number(name);
  // All lessons of part four share their first word.
  return name === lesson || (name === prefix && prefix !== "design");
}

/** @param {string} code Return the name that it passes to `sl.lesson`, if any. */
export const namedLesson = (code) => OPENS.exec(code)?.[1];

/**
 * Return which of `lessons` the notebook with this code and path belongs to. The first one wins a shared number.
 * @param {string} code
 * @param {string} path
 * @param {string[]} lessons
 */
export function lessonOf(code, path, lessons) {
  const named = namedLesson(code);
  if (named) return lessons.find((lesson) => isCalled(lesson, named)) ?? null;
  const name = path.slice(path.lastIndexOf("/") + 1);
  const matches = lessons.filter(
    (one) => name.startsWith(one) && /^[^A-Za-z0-9]/.test(name.slice(one.length)),
  );
  return matches.sort((a, b) => b.length - a.length)[0] ?? null;
}

/** @param {{cells: any[]}} notebook Return the source of all code cells. */
export const codeOf = ({ cells }) =>
  cells
    .filter((cell) => cell.cell_type === "code")
    .map((cell) => joined(cell.source))
    .join("\n");

/**
 * Return the facts about a notebook, given as parsed JSON; undefined if it is not a notebook.
 * @param {string} path
 * @param {any} notebook
 * @param {string[]} lessons
 * @param {{modified: number, isEdited: boolean}} file
 * @returns {Copy | undefined}
 */
export function describe(path, notebook, lessons, { modified, isEdited }) {
  try {
    /** @type {any[]} */
    const outputs = notebook.cells.flatMap((/** @type {any} */ cell) => cell.outputs ?? []);
    const times = outputs.map((output) => output.metadata?.superlearner?.judged_at);
    const text = outputs.map((output) => joined(output.text ?? output.data?.["text/plain"] ?? "")).join("\n");
    return {
      path,
      lesson: lessonOf(codeOf(notebook), path, lessons),
      judged_at: Math.max(0, ...times.filter(Number.isFinite)),
      passes: new Set(text.match(PASSED)).size,
      has_work: isEdited || outputs.length > 0,
      modified,
    };
  } catch {
    return undefined;
  }
}

/**
 * Return the copies of a lesson, the current one first.
 * @template {Copy} T
 * @param {string} lesson
 * @param {T[]} copies
 * @param {string[]} openPaths The open notebooks, beginning with the one that was used last.
 */
export function copiesOf(lesson, copies, openPaths = []) {
  const opened = (/** @type {Copy} */ { path }) =>
    openPaths.includes(path) ? openPaths.indexOf(path) : openPaths.length;
  // Equal stamps mean a duplicate, such as a backup. It is newer, but must not displace its original.
  const saved = (/** @type {Copy} */ copy) => (copy.has_work && !copy.judged_at ? copy.modified : 0);
  return copies
    .filter((copy) => copy.lesson === lesson)
    .sort(
      (a, b) =>
        opened(a) - opened(b) ||
        b.judged_at - a.judged_at ||
        b.passes - a.passes ||
        Number(b.has_work) - Number(a.has_work) ||
        saved(b) - saved(a) ||
        [...a.path].length - [...b.path].length ||
        (a.path < b.path ? -1 : 1),
    );
}
