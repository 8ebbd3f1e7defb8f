// Reads JupyterLab's cells. Use their models where possible: a cell outside the window may not be rendered.

/** @param {any} cell @returns {string} */
export const sourceOf = (cell) => cell.model.sharedModel.getSource();

/** @param {any} cell @returns {string[]} */
export const tagsOf = (cell) => cell.model.getMetadata("tags") ?? [];

/** @param {any} cell */
export const isCode = (cell) => cell?.model.type === "code";

/** A selector's start that outranks the selectors of JupyterLab's own Shift+Enter. */
export const IN_COMMAND_MODE = ".jp-Notebook.jp-mod-commandMode:not(.jp-mod-readWrite) .jp-Cell";
