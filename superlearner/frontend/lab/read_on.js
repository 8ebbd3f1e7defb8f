// In the course, Shift+Enter on a text scrolls through what is below the window before it moves on.
import { IN_COMMAND_MODE } from "./cell_parts.js";
import { isAwaitingResult } from "./explanations.js";

const READ_ON = "superlearner:read-on";
/** Pixels around a text that is scrolled to, and of text that is repeated when it needs a second page. */
const MARGIN = 8;
const OVERLAP = 60;
/** Pixels by which the last line may end below the window, and still be read. */
const TOLERANCE = 2;

/** Return a text's last visible block: a key press that reveals only padding would seem to do nothing. @param {Element} text */
function lastBlock(text) {
  const last = text.lastElementChild ?? text;
  return (last.matches("details[open]") && last.lastElementChild) || last;
}

/**
 * Scroll to the part of the active cell's text that is below the window. Return whether to stay on that cell.
 * @param {any} notebook
 */
function scrollOn(notebook) {
  const { activeCell: cell, outerNode: scroller } = notebook;
  const text = cell.rendered && cell.node.querySelector(".jp-RenderedMarkdown");
  if (!text) return false;
  const viewport = scroller.getBoundingClientRect();
  if (isAwaitingResult(cell)) {
    // No further than its label, to leave the live replay in view.
    const hidden = text.firstElementChild.getBoundingClientRect().bottom - viewport.bottom;
    if (hidden > 0) scroller.scrollTop += hidden + MARGIN;
    return true;
  }
  if (lastBlock(text).getBoundingClientRect().bottom <= viewport.bottom + TOLERANCE) return false;
  const { top, bottom } = text.getBoundingClientRect();
  const before = scroller.scrollTop;
  const toTop = top - MARGIN - viewport.top;
  const page = Math.min(bottom - viewport.bottom + MARGIN, viewport.height - OVERLAP);
  scroller.scrollTop += Math.max(toTop, page);
  return scroller.scrollTop > before;
}

/** @param {any} commands @param {any} notebooks JupyterLab's notebook tracker. */
export function bindReadOn(commands, notebooks) {
  commands.addCommand(READ_ON, {
    label: "Read On, or Advance",
    execute: () =>
      scrollOn(notebooks.currentWidget.content) || commands.execute("notebook:run-cell-and-select-next"),
  });
  const text = `.sl-of-course${IN_COMMAND_MODE}.jp-MarkdownCell`;
  for (const selector of [`${text}:focus`, `${text} :focus`])
    commands.addKeyBinding({ command: READ_ON, keys: ["Shift Enter"], selector });
}
