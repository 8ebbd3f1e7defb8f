// JupyterLab plugins of the static site: the learner's work, lesson updates, and a warning if progress cannot be saved.
import { updatesPlugin } from "./lesson_updates.js";
import { canStore, NOT_SAVED } from "./storage.js";
import { workPlugin } from "./work/plugin.js";

/** Milliseconds for which a kernel waits for the service worker. */
const PATIENCE = 30_000;

/** @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules. */
export async function sitePlugins(module) {
  const { Notification } = await module("@jupyterlab/apputils");
  const { IServiceWorkerManager } = await module("@jupyterlite/apputils");
  const { IKernelClient } = await module("@jupyterlite/services");

  return [
    await workPlugin(module),
    await updatesPlugin(module),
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
