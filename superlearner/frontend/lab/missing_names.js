// Says why a name is missing in a new kernel. In a lesson, the Course panel offers to run the cells above instead.

const NOTHING_RUN =
  "No cell has run without an error since Python was started, so nothing from other cells is defined. Choose Run > Run " +
  "All Above Selected Cell in the menu, then run this cell again.\n";

/** @type {WeakSet<object>} The cells whose latest error has been answered by that offer. */
export const offeredFor = new WeakSet();

/** @type {WeakMap<object, number>} For each session, the number of the last cell, as long as all have failed. */
const failed = new WeakMap();

/**
 * Return the name that a cell's `NameError` is about. Pyodide reports the whole class as the error's name.
 * @param {any} error
 */
export function missingName(error) {
  if (!/\bNameError\b/.test(error?.errorName ?? "")) return undefined;
  return /'([^']+)'/.exec(error.errorValue)?.[1];
}

/**
 * Add a note below a cell that has failed, if it lacks a name and no cell has succeeded in this kernel.
 * @param {any} cell
 * @param {any} sessionContext
 * @param {any} error
 */
export function explainMissingName(cell, sessionContext, error) {
  const wasOffered = offeredFor.delete(cell);
  const number = cell.model.executionCount;
  if (number !== 1 && failed.get(sessionContext) !== number - 1) return;
  failed.set(sessionContext, number);
  if (missingName(error) && !wasOffered)
    cell.model.outputs.add({ output_type: "stream", name: "stderr", text: NOTHING_RUN });
}
