// The commands and buttons that download and import a learner's work, on the site and with a Jupyter server.

export const DOWNLOAD = "Download my work";
/** An event of the document. */
export const IMPORTED = "superlearner:imported";
const IMPORT = "Import work";
const DOWNLOAD_COMMAND = "superlearner:download-work";
const IMPORT_COMMAND = "superlearner:import-work";
const COMMANDS = [DOWNLOAD_COMMAND, IMPORT_COMMAND];
const STYLE = `
  #superlearner-work { display: flex; gap: 8px; align-items: center; margin-left: auto; padding: 0 8px;
    color: var(--jp-ui-font-color1); font-size: var(--jp-ui-font-size1); white-space: nowrap; }
  .sl-work-button { height: 24px; border: 1px solid var(--jp-border-color1); border-radius: 3px;
    background: none; color: inherit; font: inherit; cursor: pointer; }
  @media (width < 1000px) { #superlearner-work span { display: none; } }
  @media (width < 700px) { #superlearner-work { display: none; } }`;

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {object} properties
 */
export const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

/** @param {(name: string) => Promise<any>} module Loads one of JupyterLab's own modules. */
export async function workControls(module) {
  const { Dialog, Notification, showDialog } = await module("@jupyterlab/apputils");
  const { Widget } = await module("@lumino/widgets");

  /** @type {(title: string, body: string) => void} A dialog, because a notification is cut off after 140 characters. */
  const tell = (title, body) => showDialog({ title, body, buttons: [Dialog.okButton()] });

  /**
   * @param {string} title
   * @param {Promise<string>} task Gives the message to show afterwards, if any.
   */
  async function follow(title, task) {
    const notice = Notification.emit(`${title}…`, "in-progress", { autoClose: false });
    const message = await task.catch((error) => `That failed (${error}). Your work is unchanged; try again.`);
    Notification.dismiss(notice);
    if (message) tell(title, message);
  }

  /**
   * Add the two commands, also to the File menu.
   * @param {any} app
   * @param {any} menu
   * @param {import("./transfer.js").Work} work
   */
  function addCommands(app, menu, work) {
    const chooser = create("input", { type: "file", accept: ".zip", hidden: true });
    chooser.addEventListener("change", () => {
      for (const file of chooser.files ?? []) {
        follow(IMPORT, work.import(file)).then(() => document.dispatchEvent(new Event(IMPORTED)));
      }
      chooser.value = ""; // or the same file could not be chosen again
    });
    document.body.append(create("style", { textContent: STYLE }), chooser);
    app.commands.addCommand(DOWNLOAD_COMMAND, {
      label: DOWNLOAD,
      execute: () => follow(DOWNLOAD, work.download()),
    });
    app.commands.addCommand(IMPORT_COMMAND, { label: IMPORT, execute: () => chooser.click() });
    menu?.fileMenu.addGroup(COMMANDS.map((command) => ({ command })));
  }

  /** @param {any} app Return a new button for each command. */
  const buttons = ({ commands }) =>
    COMMANDS.map((id) =>
      create("button", {
        className: "sl-work-button",
        textContent: commands.label(id),
        onclick: () => commands.execute(id),
      }),
    );

  /**
   * Add the buttons to the top bar, which hides them on a narrow screen.
   * @param {any} app
   * @param {string} note
   */
  function addTopBar(app, note) {
    const bar = Object.assign(new Widget(), { id: "superlearner-work" });
    bar.node.append(create("span", { textContent: note }), ...buttons(app));
    app.shell.add(bar, "top", { rank: 1000 });
  }

  return { addCommands, addTopBar, buttons, tell };
}
