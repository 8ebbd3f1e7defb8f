// Where the outline and the progress come from: a Jupyter server, or the static site and the browser's storage.
import { workRequests } from "../../server_work/requests.js";
import { isProgress, PROGRESS } from "../../site/work/progress.js";

/**
 * @typedef {object} Source
 * @property {string} prefix The folder of the notebooks with a slash; empty for the root.
 * @property {() => Promise<import("./types.js").Outline>} outline
 * @property {() => Promise<any>} progress
 */

/**
 * @param {any} ServerConnection
 * @param {string} prefix
 * @returns {Source}
 */
export function serverSource(ServerConnection, prefix) {
  const request = workRequests(ServerConnection);
  // The server has its own timeout for reading the lessons.
  return { prefix, outline: () => request("course", { signal: null }), progress: () => request("progress") };
}

/**
 * @param {any} contents JupyterLite's contents manager.
 * @param {string} baseUrl
 * @returns {Source}
 */
export function siteSource(contents, baseUrl) {
  return {
    prefix: "",
    async outline() {
      const response = await fetch(`${baseUrl}static/superlearner/course.json`, { cache: "no-cache" });
      if (!response.ok) throw new Error(`The site replied with status ${response.status}.`);
      return response.json();
    },
    async progress() {
      // The format of `contents.get` depends on how the file was written.
      const url = await contents.getDownloadUrl(PROGRESS);
      if (!url.startsWith("blob:")) return {};
      const progress = await (await fetch(url)).json().finally(() => URL.revokeObjectURL(url));
      return isProgress(progress) ? progress : {};
    },
  };
}
