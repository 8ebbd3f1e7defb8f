// What a notebook's cells were when its kernel last ran them. A reload keeps the kernel, but the page forgets which
// cells were edited since, and loses the outputs that were not saved.

/**
 * Return the record of a notebook's current kernel: a string for each cell that was noted in it.
 * @param {any} sessionContext
 */
export function runRecord(sessionContext) {
  const key = `superlearner:ran:${sessionContext.path}`;
  const kernel = sessionContext.session?.kernel?.id;

  /** @returns {Record<string, string | undefined>} */
  function read() {
    try {
      const stored = JSON.parse(localStorage.getItem(key) ?? "{}");
      return (stored.kernel === kernel && stored.cells) || {};
    } catch {
      return {};
    }
  }

  return {
    /** @param {any} cell */
    get: (cell) => read()[cell.model.id],
    /** @param {any} cell @param {string | undefined} value */
    set(cell, value) {
      if (!kernel) return;
      try {
        localStorage.setItem(key, JSON.stringify({ kernel, cells: { ...read(), [cell.model.id]: value } }));
      } catch (error) {
        console.warn(error); // cells must run even if the storage is full or disabled
      }
    },
  };
}
