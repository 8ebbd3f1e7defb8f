// The kernel holds an experiment until it is predicted; see teaching/questions/holding.py. The selection then returns
// to that cell, so that further presses of Shift+Enter do not run past it.
import { closest } from "../shared/elements.js";
import { stopFollowing, USER_INPUT } from "../shared/keep_in_view.js";

/** Whether a cell's error is that of a held experiment. Pyodide reports the whole class as the name. @param {any} error */
export const isHeld = (error) => /\bPredictionNeeded\b/.test(error?.errorName ?? "");

/**
 * Select a cell, and keep its end at the bottom of the window while its card is drawn. That leaves room for the
 * question above it.
 * @param {any} notebook
 * @param {any} cell
 */
async function returnTo(notebook, cell) {
  const index = notebook.widgets.indexOf(cell);
  const hadFocus = notebook.node.contains(document.activeElement);
  /** @type {Element[]} The question's cell and this one. Following either would scroll the card out of view. */
  const nodes = notebook.widgets
    .slice(Math.max(index - 1, 0), index + 1)
    .map((/** @type {any} */ one) => one.node);
  nodes.forEach(stopFollowing);
  notebook.deselectAll();
  notebook.activeCellIndex = index;
  await notebook.scrollToItem(index, "end").catch(() => {}); // rejected if another scroll replaces it
  if (hadFocus) notebook.activate();
  const scroller = notebook.outerNode;
  const observer = new ResizeObserver(() => {
    if (notebook.activeCell !== cell) return observer.disconnect();
    scroller.scrollTop += cell.node.getBoundingClientRect().bottom - scroller.getBoundingClientRect().bottom;
  });
  for (const node of nodes) observer.observe(node);
  for (const type of USER_INPUT)
    window.addEventListener(type, () => observer.disconnect(), { capture: true, once: true, passive: true });
}

/**
 * @param {any} panel A notebook's.
 * @param {any} NotebookActions
 */
export function followHeldExperiments(panel, NotebookActions) {
  const { content: notebook, sessionContext } = panel;

  /** @param {unknown} _ @param {any} execution */
  const executed = (_, execution) => {
    if (execution.notebook === notebook && isHeld(execution.error)) returnTo(notebook, execution.cell);
  };
  NotebookActions.executed.connect(executed, panel);

  // The cell runs when the kernel has confirmed the release: a widget's message may be handled after a later cell.
  const released = new MutationObserver(([{ target: card }]) => {
    if (!(card instanceof Element && card.matches(".sl-run-cell, .sl-run-notebook"))) return;
    released.disconnect();
    const cell = notebook.widgets.find((/** @type {any} */ one) => one.node.contains(card));
    if (card.matches(".sl-run-notebook")) NotebookActions.runAll(notebook, sessionContext);
    else if (cell) NotebookActions.runCells(notebook, [cell], sessionContext);
    notebook.activate(); // the button has gone, and the focus with it
  });
  notebook.node.addEventListener("click", (/** @type {Event} */ event) => {
    const card = closest(event, ".sl-held");
    if (card) released.observe(card, { attributeFilter: ["class"] });
  });
}
