// The JupyterLab plugin that offers the site's "Download my work" and "Import work" on Binder and on a laptop.
import { addBar } from "../shared/notebook_bar.js";
import { create, workControls } from "../site/work/controls.js";
import { Work } from "../site/work/transfer.js";
import { workRequests } from "./requests.js";
import { ServerStore } from "./store.js";

const STYLE = `
  .sl-binder { display: flex; flex-wrap: wrap; gap: 2px 8px; align-items: center; padding: 2px 8px;
    border-left: 4px solid var(--jp-warn-color1); background: var(--jp-layout-color2);
    color: var(--jp-ui-font-color0); font-size: var(--jp-ui-font-size1); }
  .sl-binder span { flex: 1 1 20em; }`;

/** @param {number} idleSeconds After which Jupyter stops a kernel; 0 if only the hub ends a session. */
function warning(idleSeconds) {
  const minutes = Math.max(1, Math.floor(idleSeconds / 60));
  const time = minutes === 1 ? "1 idle minute" : `${minutes} idle minutes`;
  return idleSeconds > 0
    ? `Binder stops a notebook after ${time}, then deletes the idle machine with your work. Reading counts as idle.`
    : "Binder deletes this machine, and your work, when you leave or stay idle.";
}

/**
 * @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules.
 * @param {{prefix: string, binder: boolean, idleSeconds: number}} config From the server.
 */
export async function serverWorkPlugin(module, { prefix, binder, idleSeconds }) {
  const { IMainMenu } = await module("@jupyterlab/mainmenu");
  const { INotebookTracker } = await module("@jupyterlab/notebook");
  const { ServerConnection } = await module("@jupyterlab/services");
  const { Widget } = await module("@lumino/widgets");
  const { addCommands, addTopBar, buttons } = await workControls(module);
  const request = workRequests(ServerConnection);

  /**
   * Show the warning above a notebook.
   * @param {any} app
   * @param {any} panel
   */
  function addWarning(app, panel) {
    const line = create("div", { className: "sl-binder", role: "note" });
    line.append(create("span", { textContent: warning(idleSeconds) }), ...buttons(app));
    addBar(Widget, panel, line);
  }

  return {
    id: "superlearner:work",
    autoStart: true,
    optional: [INotebookTracker, IMainMenu],
    activate(/** @type {any} */ app, /** @type {any} */ notebooks, /** @type {any} */ menu) {
      const { contents } = app.serviceManager;
      const store = new ServerStore(contents, prefix, request);
      addCommands(app, menu, new Work(app, ServerConnection.makeSettings().baseUrl, store));
      if (!binder) return addTopBar(app, "");
      // For a download after the machine has gone. No timer: a hub may count any request as activity.
      const remember = () => store.readProgress().catch(console.warn);
      app.restored.then(remember);
      contents.fileChanged.connect(remember);
      document.head.append(create("style", { textContent: STYLE }));
      notebooks?.forEach((/** @type {any} */ panel) => void addWarning(app, panel));
      notebooks?.widgetAdded.connect((/** @type {any} */ _, /** @type {any} */ panel) =>
        addWarning(app, panel),
      );
    },
  };
}
