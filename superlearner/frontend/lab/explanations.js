// The folded text after an experiment opens once that has run.
// Only the page changes, never the notebook, so other editors keep the fold.
import { isCode, sourceOf } from "./cell_parts.js";
import { runRecord } from "./run_record.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
const LABELS = {
  waiting: "The explanation opens here once you have run the experiment.",
  running: "The experiment is running. Its explanation opens here.",
  ready: "Why it happened",
};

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

/** Whether a cell is the explanation of an experiment that is still running. @param {any} cell */
export const isAwaitingResult = (cell) => foldOf(cell)?.dataset.slFold === "running";
