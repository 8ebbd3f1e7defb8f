// The published version of a lesson, which a learner's copy in the browser's storage may be older than.
import { version } from "./versions.js";

/** @typedef {import("./versions.js").Notebook} Notebook */

/**
 * @param {string} baseUrl
 * @param {string} lesson
 * @returns {Promise<Notebook>}
 */
export async function fetchPublished(baseUrl, lesson) {
  return (await fetch(`${baseUrl}files/${encodeURIComponent(lesson)}.ipynb`, { cache: "no-cache" })).json();
}

/** @param {Notebook} notebook Return whether it was made for a browser, and not for Binder or a laptop. */
export const isFromSite = ({ cells }) => cells.some((cell) => cell.id === "simulated");

/**
 * Return whether a copy stems from another version of the site.
 * @param {Notebook} copy
 * @param {Notebook} published
 */
export function isOutdated(copy, published) {
  if (version(copy) !== undefined) return version(copy) !== version(published);
  // A cell's id is a hash of its original source, and stays when the learner edits it.
  const ids = new Set(copy.cells.map((cell) => cell.id));
  return isFromSite(copy) && published.cells.some((cell) => !ids.has(cell.id));
}

/**
 * Return the path of a copy of `published` next to the notebook at `path`, creating it unless it exists.
 * @param {any} contents JupyterLab's contents manager.
 * @param {string} path
 * @param {string} lesson
 * @param {Notebook} published
 */
export async function updatedCopy(contents, path, lesson, published) {
  const folder = path.slice(0, path.lastIndexOf("/") + 1);
  const { content: files } = await contents.get(folder.slice(0, -1), { content: true });
  const taken = new Set(files.map((/** @type {any} */ file) => file.path));
  for (let number = 1; ; number++) {
    const copy = `${folder}${lesson}_updated${number === 1 ? "" : `_${number}`}.ipynb`;
    if (!taken.has(copy)) {
      await contents.save(copy, { type: "notebook", format: "json", content: published });
      return copy;
    }
    if (version((await contents.get(copy)).content) === version(published)) return copy;
  }
}
