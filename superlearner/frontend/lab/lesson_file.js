// Writes an open lesson to its file without ever replacing work that was saved elsewhere, as by a newer tab.
import { editsIn, workIn } from "../shared/same_work.js";

/** The name of the errors that JupyterLab takes for a cancelled save, and does not report. */
const CANCELLED = "ModalCancelError";

/** @param {any} file The static site has no hashes. */
const stampOf = (file) => file.hash ?? file.last_modified;

/** @param {any} error */
export const isCancelled = (error) => error?.name === CANCELLED;

/** The file of a document context. Run its methods one at a time. */
export class LessonFile {
  /**
   * @param {any} context JupyterLab's document context, which is ready.
   * @param {any} contents JupyterLab's contents manager.
   * @param {Pick<import("./saving.js").Views, "keepPlace" | "setAside">} views
   */
  constructor(context, contents, views) {
    this.context = context;
    this.contents = contents;
    this.views = views;
    this.writeDocument = context.save.bind(context);
    this.revertDocument = context.revert.bind(context);
    /** What this tab has last read from the file, or written to it. */
    this.saved = this.shown();
    /** @type {any} What it has tried to write since. A write may succeed although its reply is lost. */
    this.attempted = undefined;
  }

  /** Return the notebook as JSON. The model's own method would also draw every chart. */
  shown() {
    return this.context.model.sharedModel.toJSON();
  }

  hasEdits() {
    return editsIn(this.shown()) !== editsIn(this.saved);
  }

  /** Save the notebook. If its edits had to go into another file instead, reject as a cancelled save does. */
  async save() {
    const outcome = await this.catchUp();
    if (outcome === "set aside")
      throw Object.assign(new Error("Saved under another name"), { name: CANCELLED });
    if (outcome === "reloaded") return;
    const { context } = this;
    this.attempted = this.shown();
    context._handleError = async () => {}; // its dialog would interrupt the learner's typing every few seconds
    try {
      await this.writeDocument();
    } finally {
      delete context._handleError;
    }
    this.saved = this.attempted;
    // Older versions of JupyterLab forget the edits that were made during a save.
    if (!context.isDisposed && this.hasEdits()) context.model.dirty = true;
  }

  /** Discard this tab's edits, as *Reload Notebook from Disk* does. */
  async revert() {
    await this.revertDocument();
    this.saved = this.shown();
  }

  /**
   * Load the file if it has work from elsewhere. This tab's own edits go into a new file first.
   * @returns {Promise<"current" | "reloaded" | "set aside">}
   */
  async catchUp() {
    const { context } = this;
    const file = await this.changedFile();
    if (!file || context.isDisposed) return "current";
    const known = [this.saved, this.attempted, this.shown()].filter(Boolean);
    if (known.some((notebook) => workIn(notebook) === workIn(file.content))) {
      this.adopt(file, file.content);
      return "current";
    }
    /** @type {string | undefined} */
    let copy;
    let kept = [this.saved, file.content].map(editsIn);
    // The learner may still be typing. Nothing is awaited between the last comparison and the reload.
    while (!kept.includes(editsIn(this.shown()))) {
      copy ??= await this.freePath();
      const content = context.model.toJSON();
      kept = [editsIn(this.shown())];
      await this.contents.save(copy, { type: "notebook", format: "json", content });
    }
    this.views.keepPlace(() => context.model.fromJSON(file.content));
    context.model.dirty = false;
    // Undo must not bring back the older notebook, which would then be saved over the newer one.
    context.model.sharedModel.clearUndoHistory();
    this.adopt(file, this.shown());
    if (!copy) return "reloaded";
    this.views.setAside(copy);
    return "set aside";
  }

  /** Return the file with its content, if it was written since this tab last did so or read it. */
  async changedFile() {
    const { path } = this.context;
    try {
      const file = await this.contents.get(path, { content: false, hash: true });
      if (stampOf(file) === stampOf(this.context.contentsModel)) return undefined;
      const whole = await this.contents.get(path, { type: "notebook", content: true, hash: true });
      return path === this.context.path ? whole : undefined;
    } catch (/** @type {any} */ error) {
      if (error.response?.status === 404) return undefined; // saving creates it again
      throw error;
    }
  }

  /**
   * Take a version of the file as the one that this tab has read.
   * @param {any} file
   * @param {any} notebook Its content.
   */
  adopt(file, notebook) {
    this.saved = notebook;
    this.attempted = undefined;
    // JupyterLab has no public way to do this. Without it, the next save asks "File Changed".
    this.context._updateContentsModel?.(file);
  }

  /** Return an unused path next to the notebook, such as `01_topic_unsaved.ipynb`. */
  async freePath() {
    const { path } = this.context;
    const folder = await this.contents.get(path.replace(/\/?[^/]*$/, ""), { content: true });
    const taken = new Set(folder.content.map((/** @type {any} */ file) => file.path));
    for (let number = 1; ; number++) {
      const free = path.replace(/(\.ipynb)?$/, number === 1 ? "_unsaved.ipynb" : `_unsaved_${number}.ipynb`);
      if (!taken.has(free)) return free;
    }
  }
}
