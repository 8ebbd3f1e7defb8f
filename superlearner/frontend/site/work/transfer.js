// Downloads and imports a learner's work.
import { exceedsLimits, LIMITS, pack, Refused, unpack } from "./archive.js";
import { isCode, withoutOldAttempts } from "./checked_code.js";
import { encoded } from "./files.js";
import { mayClash, planImport, withEdits } from "./merge.js";
import { PROGRESS } from "./progress.js";
import { joinTabs } from "./tabs.js";

/** @import {Files} from "./archive.js" */
/** @import {OpenFile} from "./tabs.js" */

/**
 * @typedef {object} Store Where the files are kept: in the browser, or on a Jupyter server.
 * @property {string} name The subject of a sentence.
 * @property {string} prefix What JupyterLab's paths have before those of an archive.
 * @property {(open: OpenFile[], isNeeded: (path: string) => boolean) => Promise<Stored>} read
 * @property {(imported: Files) => {files: Files, warnings: string[]}} adapt Makes files from elsewhere fit this store.
 * @property {() => Files} remembered What is still known if reading fails.
 */

/**
 * @typedef {object} Stored
 * @property {Files} files At least the needed ones.
 * @property {OpenFile[]} edits The open files that may have work in them.
 * @property {string[]} untouched The lessons that were left out of `files` because they have no work in them.
 * @property {string[]} warnings What else was left out.
 * @property {(path: string, content: Uint8Array) => Promise<void>} write
 */

/** @param {Files} files */
async function saveArchive(files) {
  const link = document.createElement("a");
  link.download = `superlearner-work-${new Date().toISOString().slice(0, 10)}.zip`;
  link.href = URL.createObjectURL(await pack(withoutOldAttempts(files)));
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** @param {number} number */
const count = (number) => (number === 1 ? "1 file" : `${number} files`);

/** The learner's files: those that are stored, and those that are open in any tab. */
export class Work {
  /**
   * @param {any} app JupyterLab.
   * @param {string} site Its address.
   * @param {Store} store
   */
  constructor(app, site, store) {
    this.shell = app.shell;
    this.store = store;
    this.runningImports = 0;
    this.askOtherTabs = joinTabs(site, () => this.openFiles());
  }

  /** Return the contexts of this tab's documents. */
  contexts() {
    const contexts = new Set([...this.shell.widgets("main")].map((widget) => widget.context));
    return [...contexts].filter((context) => context?.isReady);
  }

  /** Return those in the learner's folder, with their paths in an archive. */
  documents() {
    const { prefix } = this.store;
    return this.contexts()
      .filter((context) => context.path.startsWith(prefix))
      .map((context) => ({ path: context.path.slice(prefix.length), context }));
  }

  openFiles() {
    return this.documents().map(({ path, context: { model } }) => ({
      path,
      unsaved: model.dirty ? model.toString() : undefined,
      shown: !model.dirty && path.endsWith(".ipynb") ? model.toString() : undefined,
    }));
  }

  /** @param {(path: string) => boolean} isNeeded */
  async collect(isNeeded) {
    // The open files come first: one that is saved meanwhile is then found among the stored ones.
    const others = await this.askOtherTabs();
    const stored = await this.store.read([...this.openFiles(), ...others.open], isNeeded);
    return { ...stored, files: withEdits(stored.files, stored.edits), others };
  }

  /** Download everything as one file. Return what the learner must know about it, if anything. */
  async download() {
    // It does not wait for an import, which may itself be waiting for room in a full storage.
    const isImporting = this.runningImports > 0;
    let collected;
    try {
      collected = await this.collect(() => true);
    } catch (error) {
      return this.rescue(/** @type {Error} */ (error));
    }
    const { files, others, warnings } = collected;
    if (isImporting) warnings.push("An import was still running, so its files may be missing.");
    if (!files.size) {
      return [`${this.store.name} has no work of yours yet, so nothing was downloaded.`, ...warnings].join(
        " ",
      );
    }
    await saveArchive(files);
    if (!others.complete) {
      warnings.push(
        "Another tab of this site did not respond, so the download lacks any edits that it has not saved.",
      );
    }
    if (exceedsLimits([...files.values()].map((content) => content.length))) {
      warnings.push(`The download has more than ${LIMITS}. Remove some files from it before you import it.`);
    }
    return warnings.join(" ");
  }

  /**
   * Download what this tab still has when the store cannot be read, as after Binder has deleted the machine.
   * @param {Error} error
   */
  async rescue(error) {
    const files = this.store.remembered();
    const progress = files.size ? "your progress as this tab last saw it" : "no progress";
    const { prefix } = this.store;
    const open = this.contexts().filter((context) => context.contentsModel?.format !== "base64");
    for (const { path, model } of open) {
      const name = path.startsWith(prefix) ? path.slice(prefix.length) : `other_files/${path}`;
      files.set(name, encoded(model.toString()));
    }
    if (!files.size) throw error;
    await saveArchive(files);
    return (
      `${this.store.name} could not be read (${error.message}), so the download is incomplete. ` +
      `It has only the ${count(open.length)} open in this tab, and ${progress}.`
    );
  }

  /**
   * Import a download, and return what has happened.
   * @param {File} archive
   */
  async import(archive) {
    let written = 0;
    this.runningImports++;
    try {
      const { files: imported, warnings } = this.store.adapt(await unpack(archive));
      const { files, others, untouched, write } = await this.collect(mayClash(imported));
      if (!others.complete) throw new Refused("Another tab of this site does not respond. Close it first.");
      const inUse = others.open.map(({ path }) => path);
      const { writes, copies } = planImport(imported, files, inUse, untouched);
      for (const [path, content] of writes) {
        await write(path, content);
        written++;
        const shown = this.documents().find((open) => open.path === path);
        await shown?.context.revert();
      }
      const added = [...writes].filter(
        ([path, content]) => path !== PROGRESS && !isCode(path, content),
      ).length;
      const sentences = [
        added ? `Imported ${count(added)}.` : `${this.store.name} already has all of these files.`,
        writes.has(PROGRESS) && "The imported progress was added to yours.",
        copies.length && `Where yours differ, both were kept. The imported copies are: ${copies.join(", ")}.`,
        ...warnings,
      ];
      return sentences.filter(Boolean).join(" ");
    } catch (error) {
      const { message } = /** @type {Error} */ (error);
      return error instanceof Refused
        ? `Nothing was imported from ${archive.name}. ${message}`
        : `The import stopped after ${count(written)}: ${message}. Nothing of yours was lost; you can import again.`;
    } finally {
      this.runningImports--;
    }
  }
}
