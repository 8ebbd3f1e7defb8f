// Saves each widget as the reader last saw it: the kernel's static version dates from when the cell ran.

export const WIDGET = "application/vnd.jupyter.widget-view+json";
/** Milliseconds for which an output must be still before it is copied. */
const SETTLED = 1000;
const PARTS = ".widget-html-content, .sl-choices label:has(input), .sl-plot[data-ready], .sl-chart > p";

/** @param {string} tag @param {object} properties */
const markup = (tag, properties) => Object.assign(document.createElement(tag), properties).outerHTML;

/** @param {string} src @param {string} alt @param {string} width */
const image = (src, alt, width) =>
  markup("img", { src, alt, style: `width: ${width}; max-width: 100%; vertical-align: top` });

/** @param {any} part An element that matches `PARTS`. */
function copyOf(part) {
  if (part.matches("label"))
    return markup("div", {
      textContent: `${part.matches(":has(:checked)") ? "●" : "○"} ${part.textContent}`,
    });
  if (!part.bokeh) return markup("div", { innerHTML: part.innerHTML });
  // In pixels, because the copy does not have the columns in which a view may have put the chart.
  return image(part.bokeh.export("png").canvas.toDataURL(), part.ariaLabel, `${part.clientWidth}px`);
}

/**
 * Return an output's charts or answered questions, with the text around them, as static HTML.
 * @param {HTMLElement} node
 * @param {string | undefined} svg The kernel's picture of the cluster.
 */
function snapshot(node, svg) {
  if (!node.querySelector(".sl-plot[data-ready], .sl-choices")) return undefined;
  // A debugger's output already holds its whole run, and a hidden tab has no layout.
  if (node.querySelector(".sl-debugger") || !node.clientWidth) return undefined;
  const cluster = svg ? image(`data:image/svg+xml,${encodeURIComponent(svg)}`, "The cluster", "auto") : "";
  return cluster + [...node.querySelectorAll(PARTS)].map(copyOf).join("");
}

/**
 * Put snapshots into saved notebooks. Return the function that starts to follow a widget's renderer.
 * @param {any} NotebookModel JupyterLab's class.
 * @param {any} shell
 * @returns {(renderer: any, data: any) => void}
 */
export function saveSnapshots(NotebookModel, shell) {
  /** @type {Map<string, () => string | undefined>} By model id, a function that returns the snapshot. */
  const latest = new Map();
  // Saving uses this method, and so do "Download my work" and Binder's own buttons, which do not save.
  const { toJSON } = NotebookModel.prototype;
  NotebookModel.prototype.toJSON = function () {
    const notebook = toJSON.call(this);
    for (const output of notebook.cells.flatMap((/** @type {any} */ cell) => cell.outputs ?? [])) {
      const html = latest.get(output.data?.[WIDGET]?.model_id)?.();
      if (html) output.data = { ...output.data, "text/html": html };
    }
    return notebook;
  };

  // An answer is an unsaved edit. A live chart's update is not: its autosaves would keep an idle server running.
  const onClick = (/** @type {any} */ { target }) => {
    if (!target.closest?.(".sl-choices input, .sl-panel button")) return;
    const model = [...shell.widgets("main")].find((panel) => panel.node.contains(target))?.context?.model;
    if (model) model.dirty = true;
  };
  document.addEventListener("click", onClick, { capture: true });

  return (renderer, data) => {
    const id = data[WIDGET].model_id;
    /** @type {string | undefined} */
    let html;
    /** @type {number | undefined} */
    let timer;
    const take = () => {
      try {
        html = snapshot(renderer.node, data["image/svg+xml"]) ?? html;
      } catch (error) {
        console.error(error); // the notebook must be saved anyway
      }
      return html;
    };
    // A widget vanishes when its kernel stops, which may be before the next save.
    const observer = new MutationObserver(() => {
      clearTimeout(timer);
      timer = setTimeout(take, SETTLED);
    });
    const attributeFilter = ["aria-label", "data-ready"];
    observer.observe(renderer.node, { subtree: true, childList: true, attributeFilter });
    latest.set(id, take);
    renderer.disposed.connect(() => latest.get(id) === take && latest.delete(id));
  };
}
