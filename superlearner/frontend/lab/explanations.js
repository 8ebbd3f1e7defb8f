// The folded text after an experiment opens once that has run, and Shift+Enter stops there.
// Only the page changes, never the notebook, so other editors keep the fold.
import { isCode, sourceOf } from "./cell_parts.js";
import { runRecord } from "./run_record.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
const LABELS = {
  waiting: "The explanation opens here once you have run the experiment.",
  running: "The experiment is running. Its explanation opens here.",
  ready: "Why it happened",
};
/** Pixels around an explanation that is scrolled to, and of text that is repeated when it needs a second page. */
const MARGIN = 8;
const OVERLAP = 60;
/** Pixels by which the last line may end below the window, and still be read. */
const TOLERANCE = 2;

/** @param {any} cell */
export const isExperiment = (cell) => isCode(cell) && sourceOf(cell).includes("with q.experiment(");

/**
 * Return the experiment that a cell explains, if any. The builder folds the first text after an experiment. This
 * relies on that order and not on a tag, so that it also holds in learners' copies from earlier releases.
 * @param {any[]} cells
 * @param {number} index
 */
export function experimentOf(cells, index) {
  if (cells[index]?.model.type !== "markdown" || !sourceOf(cells[index]).startsWith("<details>")) return;
  for (let above = index - 1; isCode(cells[above]); above--) {
    if (isExperiment(cells[above])) return cells[above];
  }
}

/**
 * Whether an experiment shows its result. Its verdict is a widget only if it offers to heal faults instead.
 * @param {any} experiment
 */
export function hasResult({ model: { outputs } }) {
  return Array.from({ length: outputs.length }, (_, index) => outputs.get(index).data).some(
    (data) => !(WIDGET in data) && `${data["text/html"]}`.includes("sl-verdict"),
  );
}

/** @param {any} cell @returns {HTMLDetailsElement | null} */
const foldOf = (cell) => cell.node.querySelector(".jp-RenderedMarkdown > details");

/**
 * Label an explanation, and open it if its experiment has run.
 * @param {any} cell
 * @param {any} experiment
 * @param {any} sessionContext
 */
export function updateExplanation(cell, experiment, sessionContext) {
  const fold = foldOf(cell);
  // It opens only once: the learner may close it, and repeating the experiment must not make the page jump.
  if (!fold || fold.dataset.slFold === "ready") return;
  /** @type {keyof typeof LABELS} */
  let state = "waiting";
  if (experiment.model.executionState === "running") state = "running";
  else if (hasResult(experiment) || runRecord(sessionContext).get(experiment)) state = "ready";
  if (fold.dataset.slFold === state) return;
  fold.dataset.slFold = state;
  fold.querySelector("summary")?.replaceChildren(LABELS[state]);
  if (state === "ready") fold.open = true;
}

/**
 * Scroll to the part of a cell's explanation that is below the window. Return whether to stay on that cell.
 * @param {any} cell
 */
export function stopAtExplanation(cell) {
  const fold = foldOf(cell);
  const scroller = fold?.closest(".jp-WindowedPanel-outer");
  if (!fold || !scroller) return false;
  const viewport = scroller.getBoundingClientRect();
  const { top, bottom } = fold.getBoundingClientRect();
  const hidden = bottom - viewport.bottom;
  if (fold.dataset.slFold === "running") {
    if (hidden > 0) scroller.scrollTop += hidden + MARGIN; // no further, to leave the live replay in view
    return true;
  }
  // A key press that reveals only the fold's padding would seem to do nothing.
  const endOfText = (fold.lastElementChild ?? fold).getBoundingClientRect().bottom;
  if (!fold.open || endOfText <= viewport.bottom + TOLERANCE) return false;
  const before = scroller.scrollTop;
  const toTop = top - MARGIN - viewport.top;
  scroller.scrollTop += toTop > 1 ? toTop : Math.min(hidden + MARGIN, viewport.height - OVERLAP);
  return scroller.scrollTop > before;
}
