// Shows the manual's glossary in a tab. A learner may be offline, and a site need not publish the manual.

/**
 * Return the function that shows it.
 * @param {any} app
 * @param {any} rendermime JupyterLab's registry of renderers.
 * @param {any} MainAreaWidget
 */
export function glossaryTab(app, rendermime, MainAreaWidget) {
  /** @type {any} */
  let tab;
  return async (/** @type {string} */ markdown) => {
    if (!tab || tab.isDisposed) {
      const content = rendermime.createRenderer("text/markdown");
      content.addClass("sl-glossary");
      tab = new MainAreaWidget({ content });
      content.node.tabIndex = 0; // so that the keyboard can scroll it
      tab.title.label = "Glossary";
      app.shell.add(tab, "main");
      await content.renderModel(rendermime.createModel({ data: { "text/markdown": markdown } }));
    }
    app.shell.activateById(tab.id);
  };
}
