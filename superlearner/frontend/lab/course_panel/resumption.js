// In the middle of a lesson, a new kernel lacks the names from the cells above. This offers to run those cells.
import { button, html } from "../../shared/elements.js";
import { addBar } from "../../shared/notebook_bar.js";
import { isCode, sourceOf } from "../cell_parts.js";
import { isHeld } from "../held_experiments.js";
import { missingName, offeredFor } from "../missing_names.js";
import { indexOfStep, showStep } from "./navigation.js";

/** @import {Notebook, Step} from "../../generated/course.js" */

const FOR_STEP = "This step needs code from the cells above it. Your answers are kept.";
const FOR_CELL = "This cell needs code from the cells above it. Your answers are kept.";
const HELD = "The next cells depend on this experiment. Predict first, then press “Run what it needs” again.";
const FAILED = "This cell failed or was interrupted. Once it runs, press “Run what it needs” again.";

/**
 * What a page knows about a notebook's kernel.
 * @typedef {object} State
 * @property {Set<object>} ran The cells that the page has seen it run.
 * @property {boolean} isCatchingUp Whether an offer was accepted, and its cells are running.
 * @property {boolean} wasHeld Whether those cells stopped at an experiment.
 * @property {{bar: any, missing: () => any[]}} [offer]
 */

/**
 * Make the offer after a `NameError`, and return the function that makes it for a step.
 * @param {any} NotebookActions
 * @param {any} Widget
 * @param {(panel: any) => Notebook | undefined} lessonIn
 */
export function resumption(NotebookActions, Widget, lessonIn) {
  /** @type {WeakMap<object, State>} By the notebook's panel. */
  const states = new WeakMap();

  /** @param {any} panel @returns {State} */
  function stateOf(panel) {
    const known = states.get(panel);
    if (known) return known;
    const state = { ran: new Set(), isCatchingUp: false, wasHeld: false };
    states.set(panel, state);
    panel.sessionContext?.kernelChanged.connect(() => state.ran.clear());
    panel.sessionContext?.statusChanged.connect((/** @type {any} */ _, /** @type {string} */ status) => {
      if (status.endsWith("restarting")) state.ran.clear();
    });
    return state;
  }

  /**
   * Return the cells above `index` that later cells may need, and that have not run.
   * @type {(panel: any, lesson: Notebook, index: number) => any[]}
   */
  const missingAbove = (panel, lesson, index) =>
    panel.content.widgets
      .slice(0, Math.max(index, 0))
      .filter((/** @type {any} */ cell) => isCode(cell) && sourceOf(cell).trim())
      .filter((/** @type {any} */ cell) => !lesson.skippable.includes(cell.model.id))
      .filter((/** @type {any} */ cell) => !stateOf(panel).ran.has(cell));

  /**
   * Replace the bar above a notebook with a new offer, unless nothing is missing.
   * @param {any} panel
   * @param {string} reason
   * @param {() => any[]} missing
   * @param {() => unknown} proceed Called when those cells have run.
   */
  function offer(panel, reason, missing, proceed) {
    const notebook = panel.content;
    const state = stateOf(panel);
    state.offer?.bar.dispose();
    if (!missing().length) return;

    const close = () => {
      bar.dispose();
      notebook.activate();
    };
    /** @param {boolean} isRunning */
    const setRunning = (isRunning) => {
      state.isCatchingUp = isRunning;
      accept.ariaDisabled = isRunning ? "true" : null;
      accept.textContent = isRunning ? "Running…" : "Run what it needs";
    };
    const run = async () => {
      if (accept.ariaDisabled) return;
      state.wasHeld = false;
      setRunning(true);
      const cells = missing();
      let succeeded;
      try {
        succeeded = !cells.length || (await NotebookActions.runCells(notebook, cells, panel.sessionContext));
      } finally {
        setRunning(false);
      }
      if (bar.isDisposed) return;
      if (succeeded) {
        bar.dispose();
        await proceed();
        return;
      }
      text.textContent = state.wasHeld ? HELD : FAILED;
      if (!state.wasHeld) select(notebook, missing()[0]); // a held experiment shows itself
      notebook.activate();
    };
    const text = html("span", { role: "alert" }, reason);
    const accept = button("Run what it needs", run, { class: "sl-resume-accept" });
    const line = html("div", { class: "sl-resume" }, text, accept, button("Not now", close));
    const bar = addBar(Widget, panel, line);
    state.offer = { bar, missing };
    accept.focus();
  }

  /** @type {(panel: any, cell: any, name: string) => void} */
  function offerForCell(panel, cell, name) {
    const lesson = lessonIn(panel);
    if (!lesson) return;
    const notebook = panel.content;
    const missing = () => missingAbove(panel, lesson, notebook.widgets.indexOf(cell));
    // Otherwise running them cannot help: the name is misspelt, or its cell has been deleted.
    if (!missing().some((above) => sourceOf(above).split(/\W+/).includes(name))) return;
    offeredFor.add(cell);
    offer(panel, FOR_CELL, missing, () => {
      if (cell.isDisposed) return;
      select(notebook, cell);
      notebook.activate();
      return NotebookActions.runCells(notebook, [cell], panel.sessionContext);
    });
  }

  NotebookActions.executed.connect((/** @type {any} */ _, /** @type {any} */ execution) => {
    const { notebook, cell, success, error } = execution;
    const panel = notebook.parent;
    const state = stateOf(panel);
    if (success) state.ran.add(cell);
    if (isHeld(error)) state.wasHeld = true;
    if (state.isCatchingUp) return;
    const name = missingName(error);
    if (name) offerForCell(panel, cell, name);
    // The learner has run the cells by hand.
    else if (state.offer && !state.offer.missing().length) state.offer.bar.dispose();
  });

  /** @type {(panel: any, lesson: Notebook, step: Step | undefined) => void} */
  return (panel, lesson, step) =>
    offer(
      panel,
      FOR_STEP,
      () => missingAbove(panel, lesson, indexOfStep(panel, step)),
      () => showStep(panel, step),
    );
}

/** @param {any} notebook @param {any} cell */
function select(notebook, cell) {
  notebook.activeCellIndex = notebook.widgets.indexOf(cell);
  notebook.scrollToItem(notebook.activeCellIndex, "center").catch(() => {}); // rejected if another scroll replaces it
}
