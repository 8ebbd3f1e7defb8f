// Continue leads into the middle of a lesson, where a new kernel would raise a NameError. This offers to prevent that.
import { button, html } from "../../shared/elements.js";
import { addBar } from "../../shared/notebook_bar.js";
import { indexOfStep, showStep } from "./navigation.js";

/** @import {Notebook, Step} from "./types.js" */

const OFFER = "This step needs code from the cells above it. Your answers are kept.";
const FAILED = "This cell failed or was interrupted. Once it runs, press Continue again.";

/**
 * Return the function that makes the offer.
 * @param {any} NotebookActions
 * @param {any} Widget
 */
export function resumption(NotebookActions, Widget) {
  /** @type {WeakMap<object, Set<object>>} For each notebook, the cells that this page has seen its kernel run. */
  const ran = new WeakMap();
  /** @type {WeakMap<object, any>} The bar above each notebook. */
  const bars = new WeakMap();

  /** @param {any} notebook */
  function cellsRun(notebook) {
    const cells = ran.get(notebook) ?? new Set();
    if (!ran.has(notebook)) {
      ran.set(notebook, cells);
      const { sessionContext } = notebook.parent;
      sessionContext?.kernelChanged.connect(() => cells.clear());
      sessionContext?.statusChanged.connect((/** @type {any} */ _, /** @type {string} */ status) => {
        if (status.endsWith("restarting")) cells.clear();
      });
    }
    return cells;
  }

  NotebookActions.executed.connect((/** @type {any} */ _, /** @type {any} */ { notebook, cell, success }) => {
    if (success) cellsRun(notebook).add(cell);
  });

  /**
   * @param {any} panel
   * @param {Notebook} lesson
   * @param {Step | undefined} step
   */
  return (panel, lesson, step) => {
    const notebook = panel.content;
    const missing = () =>
      notebook.widgets
        .slice(0, indexOfStep(panel, step))
        .filter(
          (/** @type {any} */ { model }) => model.type === "code" && model.sharedModel.getSource().trim(),
        )
        .filter((/** @type {any} */ cell) => !lesson.skippable.includes(cell.model.id))
        .filter((/** @type {any} */ cell) => !cellsRun(notebook).has(cell));
    bars.get(panel)?.dispose();
    if (!missing().length) return;

    const close = () => {
      bar.dispose();
      notebook.activate();
    };
    const run = async () => {
      if (accept.ariaDisabled) return;
      accept.ariaDisabled = "true";
      accept.textContent = "Running…";
      await panel.sessionContext.ready;
      const cells = missing();
      const succeeded =
        !cells.length || (await NotebookActions.runCells(notebook, cells, panel.sessionContext));
      if (bar.isDisposed) return;
      if (succeeded) {
        bar.dispose();
        await showStep(panel, step);
        return;
      }
      text.textContent = FAILED;
      accept.remove();
      dismiss.textContent = "Close";
      notebook.activeCellIndex = notebook.widgets.indexOf(missing()[0]);
      notebook.scrollToItem(notebook.activeCellIndex, "center").catch(() => {});
      notebook.activate();
    };
    const text = html("span", { role: "alert" }, OFFER);
    const accept = button("Run what it needs", run, { class: "sl-resume-accept" });
    const dismiss = button("Not now", close);
    const bar = addBar(Widget, panel, html("div", { class: "sl-resume" }, text, accept, dismiss));
    bars.set(panel, bar);
    accept.focus();
  };
}
