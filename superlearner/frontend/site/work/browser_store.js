// A learner's files in the browser's storage.
import { store } from "./files.js";
import { PROGRESS } from "./progress.js";

/**
 * Yield every file, stored or published, without its content.
 * @param {any} contents
 * @returns {AsyncGenerator<{path: string, last_modified: string}>}
 */
export async function* visibleFiles(contents, folder = "") {
  for (const file of (await contents.get(folder, { content: true })).content) {
    if (file.type === "directory") yield* visibleFiles(contents, file.path);
    else yield file;
  }
}

/**
 * Return the content of a stored file; undefined if only the site has it.
 * @param {any} contents
 * @param {string} path
 */
export async function storedBytes(contents, path) {
  const url = await contents.getDownloadUrl(path);
  if (!url.startsWith("blob:")) return undefined;
  const content = await (await fetch(url)).arrayBuffer();
  URL.revokeObjectURL(url);
  return new Uint8Array(content);
}

/**
 * @param {any} contents JupyterLite's contents manager.
 * @returns {import("./transfer.js").Store}
 */
export function browserStore(contents) {
  return {
    name: "This browser",
    prefix: "",
    adapt: (files) => ({ files, warnings: [] }),
    remembered: () => new Map(),
    async read(open) {
      const files = new Map();
      for await (const { path } of visibleFiles(contents)) {
        const content = await storedBytes(contents, path);
        if (content) files.set(path, content);
      }
      files.delete(`.${PROGRESS}.lock`);
      return {
        files,
        edits: open,
        untouched: [],
        warnings: [],
        write: (path, content) => store(contents, path, content),
      };
    },
  };
}
