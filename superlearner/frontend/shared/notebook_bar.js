// A line above a notebook in JupyterLab. Unlike a cell's output, it is there before anything runs, and is not saved.

/**
 * Return the new bar. Disposing of it removes the line.
 * @param {any} Widget Lumino's class.
 * @param {any} panel The notebook's.
 * @param {HTMLElement} line
 */
export function addBar(Widget, panel, line) {
  const bar = new Widget();
  bar.node.append(line);
  panel.contentHeader.addWidget(bar);
  // The panel's layout goes by minimum heights, and the line wraps in a narrow window.
  const observer = new ResizeObserver(() => {
    bar.node.style.minHeight = `${line.offsetHeight}px`;
    panel.contentHeader.fit();
  });
  observer.observe(line);
  bar.disposed.connect(() => observer.disconnect());
  return bar;
}
