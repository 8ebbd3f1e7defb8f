// Runs a cell when its kernel is there: JupyterLab itself forgets what is run before.
import { followExecution } from "../shared/keep_in_view.js";
import { isCode } from "./cell_parts.js";
import { guardedRunCell } from "./stale_check.js";

const NOTHING_RUN =
  "No cell has run without an error since Python was started, so nothing from other cells is defined. Choose Run > Run " +
  "All Above Selected Cell in the menu, then run this cell again.\n";

/**
 * @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules.
 * @param {boolean} explain Whether to say why names are missing, until a cell has run without an error since the
 *   kernel was started.
 */
export async function patientCellsPlugin(module, explain) {
  const { INotebookCellExecutor } = await module("@jupyterlab/notebook");
  const runCell = await guardedRunCell(module);
  /** @type {WeakMap<object, number>} For each session, the number of the last cell, as long as all have failed. */
  const failed = new WeakMap();

  /** @param {any} options */
  async function execute(options) {
    const { cell, sessionContext } = options;
    const finished = isCode(cell) ? followExecution(cell.node) : undefined;
    if (isCode(cell) && sessionContext && !sessionContext.isReady) {
      cell.setPrompt("*");
      sessionContext.initialize(); // starts the kernel of a lesson that has waited for its first run
      await sessionContext.ready;
      cell.setPrompt("");
    }
    try {
      return await runCell(options);
    } catch (/** @type {any} */ error) {
      const number = cell.model.executionCount;
      if (explain && (number === 1 || failed.get(sessionContext) === number - 1)) {
        failed.set(sessionContext, number);
        if (error.errorName === "NameError")
          cell.model.outputs.add({ output_type: "stream", name: "stderr", text: NOTHING_RUN });
      }
      throw error;
    } finally {
      finished?.();
    }
  }

  return {
    id: "superlearner:patient-cells",
    autoStart: true,
    provides: INotebookCellExecutor,
    activate: () => Object.freeze({ runCell: execute }),
  };
}
