// "Start: The tour" runs the tour's cell: opening its notebook would do nothing visible, as that is the first screen.
import { isCode } from "../cell_parts.js";

/**
 * @param {any} panel The tour's notebook.
 * @param {any} NotebookActions
 */
export async function startTour({ content: notebook, sessionContext }, NotebookActions) {
  const index = notebook.widgets.findIndex(isCode);
  if (index < 0) return;
  notebook.deselectAll();
  notebook.activeCellIndex = index;
  await notebook.scrollToItem(index, "center").catch(() => {}); // rejected if another scroll replaces it
  notebook.activate();
  const cell = notebook.widgets[index];
  if (cell.model.executionState !== "running")
    await NotebookActions.runCells(notebook, [cell], sessionContext);
}
