// The static site's storage: JupyterLite keeps files in IndexedDB, and Python reaches them through a service worker.

const ADVICE =
  "Open the site over https:// in a normal (not private) window that allows site data. " +
  "Otherwise run sl.progress() and press Download progress before you leave or reload a lesson.";
export const NOT_SAVED = `Your progress cannot be saved in this browser. ${ADVICE}`;

/**
 * @template T
 * @param {IDBRequest<T>} request
 * @returns {Promise<T>}
 */
function result(request) {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

/** Install the service worker, which also keeps the site's pages up to date. Return whether that is possible. */
export async function installServiceWorker() {
  try {
    const url = new URL("../../service-worker.js?enableCache=false", import.meta.url);
    return Boolean(await navigator.serviceWorker.register(url));
  } catch {
    return false;
  }
}

/** @param {any} error */
export const isFull = (error) => error?.name === "QuotaExceededError";

/** Return whether the browser lets this site write to IndexedDB. */
export async function canStore() {
  try {
    const opening = indexedDB.open("superlearner storage test");
    opening.onupgradeneeded = () => opening.result.createObjectStore("test");
    const database = await result(opening);
    const transaction = database.transaction("test", "readwrite");
    transaction.objectStore("test").put(true, "writable");
    database.close();
    return await new Promise((resolve) => {
      transaction.oncomplete = () => resolve(true);
      // A full storage has a warning of its own, and saves again once there is room.
      transaction.onabort = () => resolve(isFull(transaction.error));
    });
  } catch (error) {
    return isFull(error);
  }
}

/**
 * Return the files that JupyterLite has stored, and whose paths are wanted; none if they cannot be read.
 * @param {string} base The path of the site, with a trailing slash.
 * @param {(path: string) => boolean} isWanted
 * @returns {Promise<any[]>}
 */
async function storedFiles(base, isWanted) {
  let database;
  try {
    const opening = indexedDB.open(`JupyterLite Storage - ${base}`);
    opening.onupgradeneeded = () => opening.transaction?.abort(); // only JupyterLite may create it
    database = await result(opening);
    const files = database.transaction("files").objectStore("files");
    const paths = (await result(files.getAllKeys())).map(String).filter(isWanted);
    return await Promise.all(paths.map(async (path) => ({ ...(await result(files.get(path))), path })));
  } catch {
    return [];
  } finally {
    database?.close();
  }
}

/** @param {any} file Return its content as JSON; undefined if it is missing or damaged. */
function jsonOf(file) {
  try {
    const { content, format } = file;
    return typeof content === "string" ? JSON.parse(format === "base64" ? atob(content) : content) : content;
  } catch {
    return undefined;
  }
}

/**
 * Return the content of a JSON file that JupyterLite has stored, or undefined if it cannot be read.
 * @param {string} base The path of the site, with a trailing slash.
 * @param {string} name
 */
export async function storedJson(base, name) {
  const [file] = await storedFiles(base, (path) => path === name);
  return jsonOf(file);
}

/**
 * Return the stored notebooks outside hidden folders, each with the time at which it was saved.
 * @param {string} base The path of the site, with a trailing slash.
 */
export async function storedNotebooks(base) {
  const files = await storedFiles(base, (path) => path.endsWith(".ipynb") && !/(^|\/)\./.test(path));
  return files
    .map((file) => ({
      path: file.path,
      notebook: jsonOf(file),
      modified: file.last_modified,
    }))
    .filter(({ notebook }) => Array.isArray(notebook?.cells) && notebook.metadata);
}
