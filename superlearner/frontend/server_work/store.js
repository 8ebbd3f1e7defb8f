// A learner's files on a Jupyter server. `superlearner.cli.work_extension` is the other side.
import { isSiteNote, isUntouched } from "../site/versions.js";
import { exceedsLimits, LIMITS } from "../site/work/archive.js";
import { codePath, isCode, lessonOfCode } from "../site/work/checked_code.js";
import { asNotebook, encoded, parsed, store } from "../site/work/files.js";
import { isSame } from "../site/work/merge.js";
import { PROGRESS } from "../site/work/progress.js";

/** @import {Files} from "../site/work/archive.js" */
/** @import {OpenFile} from "../site/work/tabs.js" */
/** @import {Store} from "../site/work/transfer.js" */

/** Jupyter neither lists nor writes these. */
const HIDDEN = /(^|\/)(\.|__pycache__\/)/;
const MAX_NAMED = 5;

/** @param {string[]} paths */
const named = (paths) => paths.slice(0, MAX_NAMED).join(", ") + (paths.length > MAX_NAMED ? " and more" : "");

/**
 * Choose the files that fit into an archive: notebooks first, then the smallest of the others.
 * @param {string[]} paths
 * @param {Record<string, number>} sizes
 * @param {Files} included What the archive has already.
 */
function withinLimits(paths, sizes, included) {
  const rank = (/** @type {string} */ path) => (path.endsWith(".ipynb") ? 0 : 1);
  const ordered = paths.toSorted((a, b) => rank(a) - rank(b) || sizes[a] - sizes[b]);
  const taken = [...included.values()].map((content) => content.length);
  const fitting = [];
  for (const path of ordered) {
    taken.push(sizes[path]);
    if (exceedsLimits(taken)) break;
    fitting.push(path);
  }
  return { fitting, excess: ordered.slice(fitting.length).reverse() };
}

/** @implements {Store} */
export class ServerStore {
  name = "This server";
  /** @type {any} The progress as it was last read. */
  progress;
  /** @type {Record<string, string>} The judged code as it was last read, by lesson. */
  code = {};

  /**
   * @param {any} contents JupyterLab's contents manager.
   * @param {string} prefix The learner's folder with a slash; empty for the server's root.
   * @param {(route: string, options?: RequestInit) => Promise<any>} request Calls the server extension.
   */
  constructor(contents, prefix, request) {
    this.contents = contents;
    this.prefix = prefix;
    this.request = request;
  }

  async readProgress() {
    const progress = await this.request("progress");
    // On Binder this follows every save. The code can be large, and rarely changes without the progress.
    if (JSON.stringify(progress) !== JSON.stringify(this.progress)) await this.readCode();
    this.progress = progress;
  }

  async readCode() {
    this.code = await this.request("code");
  }

  /** @returns {Files} */
  remembered() {
    const { lessons, predictions } = this.progress ?? {};
    const files = new Map(Object.entries(this.code).map(([name, text]) => [codePath(name), encoded(text)]));
    if (lessons || predictions) files.set(PROGRESS, encoded(JSON.stringify(this.progress)));
    return files;
  }

  /** @param {string} path */
  async bytes(path) {
    // Jupyter streams this URL, whereas its contents API would hold several copies of the file in memory.
    const response = await fetch(await this.contents.getDownloadUrl(this.prefix + path), {
      cache: "no-store",
      redirect: "error",
    });
    if (!response.ok) throw new Error(`${path}: status ${response.status}`);
    return new Uint8Array(await response.arrayBuffer());
  }

  /**
   * @param {OpenFile[]} open
   * @param {(path: string) => boolean} isNeeded
   */
  async read(open, isNeeded) {
    const [{ work, untouched, outside }, progress] = await Promise.all([
      this.request("files"),
      this.request("progress"),
      this.readCode(),
    ]);
    this.progress = progress;
    const files = this.remembered();
    const paths = Object.keys(work).filter((path) => path !== PROGRESS && !files.has(path) && isNeeded(path));
    const { fitting, excess } = withinLimits(paths, work, files);
    await Promise.allSettled(fitting.map(async (path) => files.set(path, await this.bytes(path))));
    const unread = fitting.filter((path) => !files.has(path));

    // JupyterLab considers a notebook edited as soon as its kernel has started.
    const edits = [];
    for (const file of open) {
      const { path, unsaved } = file;
      const isOnlyOpened =
        unsaved && untouched.includes(path) && isSame(path, encoded(unsaved), await this.bytes(path));
      if (!isOnlyOpened) edits.push(file);
    }

    const warnings = [];
    if (excess.length)
      warnings.push(`Your files exceed ${LIMITS}, so these are not included: ${named(excess)}.`);
    if (unread.length)
      warnings.push(`These files could not be read, and are not included: ${named(unread)}.`);
    if (outside.length) {
      warnings.push(
        `Only files in ${this.prefix} are included. Move these there to keep them: ${named(outside)}.`,
      );
    }
    if (Object.hasOwn(work, PROGRESS) && !parsed(await this.bytes(PROGRESS))?.learner) {
      warnings.push(`Your own ${PROGRESS} is not included, because the course uses that name. Rename it.`);
    }

    /** @type {(path: string, content: Uint8Array) => Promise<void>} */
    const write = (path, content) => {
      if (path === PROGRESS) {
        const body = JSON.stringify({ old: progress, new: parsed(content) });
        return this.request("progress", { method: "PUT", body });
      }
      if (isCode(path, content)) {
        const body = JSON.stringify({
          lesson: lessonOfCode(path),
          content: new TextDecoder().decode(content),
        });
        return this.request("code", { method: "POST", body });
      }
      // A file that was not read, such as one in a linked folder, may be work too.
      const overwrite = files.has(path) || untouched.includes(path);
      return store(this.contents, this.prefix + path, content, { overwrite });
    };
    return { files, edits, untouched, warnings, write };
  }

  /** @param {Files} imported */
  adapt(imported) {
    /** @type {Files} */
    const files = new Map();
    const hidden = [];
    for (const [path, content] of imported) {
      if (HIDDEN.test(path)) hidden.push(path);
      else files.set(path, withoutSiteNote(path, content));
    }
    return { files, warnings: hidden.length ? [`Hidden files were left out: ${named(hidden)}.`] : [] };
  }
}

/**
 * Remove the site's note that a lesson runs in the browser. An untouched lesson keeps it, and so stays recognisable.
 * @param {string} path
 * @param {Uint8Array} content
 */
function withoutSiteNote(path, content) {
  const notebook = asNotebook(path, content);
  const note = notebook?.cells[0];
  if (!note || !isSiteNote(note) || isUntouched(notebook)) return content;
  return encoded(JSON.stringify({ ...notebook, cells: notebook.cells.slice(1) }));
}
