// Recognises which version of a lesson a notebook is, and whether it contains any of the learner's work.

/** @typedef {{cells: {id?: string, source: string | string[], outputs?: object[]}[], metadata: {superlearner?: {checksum?: number}}}} Notebook */

/**
 * Return the CRC-32 of a notebook's non-empty cells, as `superlearner.teaching.definition.notebook` computes it.
 * @param {Notebook} notebook
 */
function checksum({ cells }) {
  const sources = cells.map((cell) => [cell.source].flat().join("")).filter(Boolean);
  let crc = -1;
  for (const byte of new TextEncoder().encode(sources.join("\0"))) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc >>> 0;
}

/** @param {Notebook} notebook Return the checksum that it was published with. */
export const version = (notebook) => notebook.metadata.superlearner?.checksum;

/** @param {Notebook} notebook Return whether it is as it was published, and has not been run. */
export const isUntouched = (notebook) =>
  checksum(notebook) === version(notebook) && !notebook.cells.some((cell) => cell.outputs?.length);

/** @param {any} cell Return whether it is the note that a lesson is simulated, with nothing written below it. */
export const isSiteNote = ({ id, source }) =>
  id === "simulated" && /^> \*\*Simulated\.\*\* .* real processes\.$/.test([source].flat().join(""));
