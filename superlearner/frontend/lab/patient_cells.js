// Runs a cell when its kernel is there: JupyterLab itself forgets what is run before.
import { followExecution } from "../shared/keep_in_view.js";
import { isCode } from "./cell_parts.js";
import { needKernel } from "./lazy_kernels.js";
import { explainMissingName } from "./missing_names.js";
import { guardedRunCell } from "./stale_check.js";

/** @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules. */
export async function patientCellsPlugin(module) {
  const { INotebookCellExecutor } = await module("@jupyterlab/notebook");
  const runCell = await guardedRunCell(module);

  /** @param {any} options */
  async function execute(options) {
    const { cell, sessionContext } = options;
    const finished = isCode(cell) ? followExecution(cell.node) : undefined;
    if (isCode(cell) && sessionContext && !sessionContext.isReady) {
      cell.setPrompt("*");
      needKernel(sessionContext);
      await sessionContext.ready;
      cell.setPrompt("");
    }
    try {
      return await runCell(options);
    } catch (error) {
      explainMissingName(cell, sessionContext, error);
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
