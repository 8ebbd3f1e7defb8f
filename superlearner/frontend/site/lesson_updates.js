// Looks at each lesson that opens on the site: its copy may be outdated, or the learner's work may be in another file.
import { codeOf, copiesOf, lessonOf } from "../shared/current_copy.js";
import { fetchPublished, isFromSite, isOutdated, updatedCopy } from "./published.js";
import { storedCopies } from "./stored_copies.js";
import { isUntouched } from "./versions.js";

/** @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules. */
export async function updatesPlugin(module) {
  const { Notification } = await module("@jupyterlab/apputils");
  const { PageConfig } = await module("@jupyterlab/coreutils");
  const { INotebookTracker } = await module("@jupyterlab/notebook");
  /** @type {string[]} */
  const files = JSON.parse(PageConfig.getOption("superlearnerNotebooks") || "[]");
  const lessons = files.map((file) => file.replace(/\.ipynb$/, ""));
  const linked = new Set(new URLSearchParams(location.search).getAll("path"));

  /**
   * The site's pages link to the published name of a lesson. If that notebook is blank, and the learner has worked in
   * another, show the current copy in its place. Return whether that has happened.
   * @param {any} app
   * @param {any} panel
   * @param {string} lesson
   */
  async function redirect(app, panel, lesson) {
    const { path, model } = panel.context;
    if (path !== `${lesson}.ipynb` || !linked.delete(path)) return false;
    const [current] = copiesOf(lesson, await storedCopies(app.serviceManager.contents)(lessons));
    await app.restored;
    if (!current?.has_work || current.path === path || !isUntouched(model.toJSON())) return false;
    await app.commands.execute("docmanager:open", { path: current.path });
    await panel.sessionContext.shutdown();
    panel.dispose();
    return true;
  }

  /**
   * The browser's copy of a notebook hides the published one. Replace it if it is untouched; otherwise offer the new one.
   * @param {any} app
   * @param {any} context The open notebook's document context.
   * @param {string} lesson
   */
  async function update(app, context, lesson) {
    const published = await fetchPublished(PageConfig.getBaseUrl(), lesson);
    const { path, model } = context;
    const copy = model.toJSON();
    if (!isUntouched(copy) && !isFromSite(copy)) {
      Notification.info(`Here, ${path} runs on a simulated cluster, even where its text says real.`, {
        autoClose: 10_000,
      });
    }
    if (!isOutdated(copy, published)) return;
    if (isUntouched(copy)) {
      model.fromJSON(published);
      await context.save();
      Notification.info(`${path} was updated to its latest version.`, { autoClose: 10_000 });
      return;
    }
    const callback = async () => {
      const updated = await updatedCopy(app.serviceManager.contents, context.path, lesson, published);
      app.commands.execute("docmanager:open", { path: updated });
    };
    Notification.info(`There is a new version of ${path}. Your copy was not changed.`, {
      autoClose: false,
      actions: [{ label: "Open the new version", callback, displayType: "accent" }],
    });
  }

  return {
    id: "superlearner:lesson-updates",
    autoStart: true,
    optional: [INotebookTracker],
    activate(/** @type {any} */ app, /** @type {any} */ notebooks) {
      if (!notebooks) return; // a puzzle's REPL
      const examine = async (/** @type {any} */ panel) => {
        const { context } = panel;
        await context.ready;
        const lesson = lessonOf(codeOf(context.model.toJSON()), context.path, lessons);
        if (lesson && !(await redirect(app, panel, lesson))) await update(app, context, lesson);
      };
      const opened = (/** @type {any} */ panel) => examine(panel).catch(console.warn);
      notebooks.forEach(opened);
      notebooks.widgetAdded.connect((/** @type {any} */ _, /** @type {any} */ panel) => opened(panel));
    },
  };
}
