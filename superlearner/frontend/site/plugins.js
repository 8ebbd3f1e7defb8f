// JupyterLab plugins of the static site: the learner's work, lesson updates, and a warning if progress cannot be saved.
import { canStore, NOT_SAVED } from "./storage.js";
import { isUntouched, version } from "./versions.js";
import { workPlugin } from "./work/plugin.js";

/** Milliseconds for which a kernel waits for the service worker. */
const PATIENCE = 30_000;

/** @typedef {import("./versions.js").Notebook} Notebook */

/**
 * Return the path of a copy of `published` next to `path`, creating it unless it exists.
 * @param {any} contents JupyterLab's contents manager.
 * @param {string} path
 * @param {Notebook} published
 */
async function copyOf(contents, path, published) {
  const taken = new Set((await contents.get("")).content.map((/** @type {any} */ file) => file.path));
  for (let number = 1; ; number++) {
    const copy = path.replace(/\.ipynb$/, number === 1 ? "_updated.ipynb" : `_updated_${number}.ipynb`);
    if (!taken.has(copy)) {
      await contents.save(copy, { type: "notebook", format: "json", content: published });
      return copy;
    }
    if (version((await contents.get(copy)).content) === version(published)) return copy;
  }
}

/** @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules. */
export async function sitePlugins(module) {
  const names = ["lab/apputils", "lab/coreutils", "lab/notebook", "lite/apputils", "lite/services"];
  const [
    { Notification },
    { PageConfig },
    { INotebookTracker },
    { IServiceWorkerManager },
    { IKernelClient },
  ] = await Promise.all(names.map((name) => module(`@jupyter${name}`)));

  /**
   * The browser's copy of a notebook hides the published one. Replace it if it is untouched; otherwise offer the new one.
   * @param {any} app
   * @param {any} context The open notebook's document context.
   */
  async function update(app, context) {
    await context.ready;
    const { path, model } = context;
    if (!JSON.parse(PageConfig.getOption("superlearnerNotebooks")).includes(path)) return;
    const url = `${PageConfig.getBaseUrl()}files/${encodeURIComponent(path)}`;
    /** @type {Notebook} */
    const published = await (await fetch(url, { cache: "no-cache" })).json();
    /** @type {Notebook} */
    const copy = model.toJSON();
    if (!isUntouched(copy) && !copy.cells.some((cell) => cell.id === "simulated")) {
      Notification.info(`Here, ${path} runs on a simulated cluster, even where its text says real.`, {
        autoClose: 10_000,
      });
      if (version(copy) === undefined) return; // from Binder or a laptop, whose notebooks have no checksum
    }
    if (version(copy) === version(published)) return;
    if (isUntouched(copy)) {
      model.fromJSON(published);
      await context.save();
      Notification.info(`${path} was updated to its latest version.`, { autoClose: 10_000 });
      return;
    }
    const callback = async () => {
      const { contents } = app.serviceManager;
      app.commands.execute("docmanager:open", { path: await copyOf(contents, path, published) });
    };
    Notification.info(`There is a new version of ${path}. Your copy was not changed.`, {
      autoClose: false,
      actions: [{ label: "Open the new version", callback, displayType: "accent" }],
    });
  }

  return [
    await workPlugin(module),
    {
      id: "superlearner:lesson-updates",
      autoStart: true,
      optional: [INotebookTracker],
      activate(/** @type {any} */ app, /** @type {any} */ notebooks) {
        if (!notebooks) return; // a puzzle's REPL
        const opened = (/** @type {any} */ panel) => update(app, panel.context).catch(console.warn);
        notebooks.forEach(opened);
        notebooks.widgetAdded.connect((/** @type {any} */ _, /** @type {any} */ panel) => opened(panel));
      },
    },
    {
      id: "superlearner:storage-warning",
      autoStart: true,
      requires: [IServiceWorkerManager, IKernelClient],
      activate(/** @type {any} */ app, /** @type {any} */ worker, /** @type {any} */ kernels) {
        // A kernel that starts before the service worker is ready keeps its files in memory.
        const patience = new Promise((resolve) =>
          setTimeout(resolve, navigator.serviceWorker ? PATIENCE : 0),
        );
        const settled = Promise.race([
          worker.ready.then(
            () => true,
            () => false,
          ),
          patience,
        ]);
        const startNew = kernels.startNew.bind(kernels);
        kernels.startNew = (/** @type {any[]} */ ...options) => settled.then(() => startNew(...options));
        settled.then(async (ready) => {
          if (ready && (await canStore())) return;
          await app.restored;
          // A notification is cut off after 140 characters.
          const message =
            "Your progress cannot be saved in this browser: it is lost when you leave or reload.";
          const actions = [{ label: "What can I do?", callback: () => alert(NOT_SAVED) }];
          Notification.warning(message, { autoClose: false, actions });
        });
      },
    },
  ];
}
