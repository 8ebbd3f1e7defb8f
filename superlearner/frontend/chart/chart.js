// Renders figures that Bokeh serialised in Python, and fills their named models with data from the kernel.
import { request } from "../shared/stream.js";
import { legendItem, sharedEntries } from "./legend.js";

/** @typedef {any} Model A BokehJS or widget model; neither library's types are installed. */
/** @typedef {Record<string, Record<string, any>>} Properties Property values by model name. */
/** @typedef {{template: string, properties: Properties, text: string, empty?: boolean}} Content */
/** @typedef {{start: number, end: number}} Interval In milliseconds. */
/** @typedef {{at: number, from: number, to: number, live: boolean}} StageTime In seconds. */
/**
 * @typedef {object} Handlers
 * @property {(key: string) => void} tap A point was chosen.
 * @property {(seconds: number) => void} seek A time axis was clicked.
 * @property {(interval: Interval | null) => void} zoom A time axis was zoomed, or reset.
 * @property {(text: string) => void} announce
 */

/** A click selects the nearest point within this many pixels. */
const REACH = 14;
/** Lets a page's style sheet give the legend of a narrow figure its whole width, and wrap the labels. */
const WRAPPED_LABELS = `:host { clip-path: none !important; translate: var(--sl-legend-shift, 0); }
  .bk-label { max-width: var(--sl-label-width, none); white-space: pre-wrap; }`;
const BEHIND = "These charts have missed an update, and are waiting for the kernel.";

/**
 * Load BokehJS once per page. The copy is private, so it cannot clash with one from `output_notebook()`.
 * @param {Model} model
 * @returns {Promise<Model>}
 */
async function loadBokeh(model) {
  const library = await model.widget_manager.get_model(model.get("library").replace("IPY_MODEL_", ""));
  const bundle = library.get("bundle");
  const page = /** @type {any} */ (globalThis);
  const key = Symbol.for(`superlearner.bokeh.${bundle.byteLength}`); // kernels may have different versions
  page[key] ??= readBundle(bundle).then(
    (code) => {
      const scope = { Bokeh: undefined };
      new Function(code).call(scope);
      return scope.Bokeh;
    },
    (error) => {
      delete page[key];
      throw error;
    },
  );
  return page[key];
}

/** @param {DataView<ArrayBuffer>} bundle Gzipped; empty on the static site, which serves it as a file. */
async function readBundle(bundle) {
  let gzipped = new Response(bundle);
  if (!bundle.byteLength) {
    gzipped = await fetch(new URL("../static/bokeh.bin", document.baseURI));
    if (!gzipped.ok) throw new Error(`${gzipped.url} returned ${gzipped.status}`);
  }
  return new Response(gzipped.body?.pipeThrough(new DecompressionStream("gzip"))).text();
}

/**
 * Limit a time plot to an interval, so that its y axis and its legend fit what is visible.
 * @param {Content} content
 * @param {Interval} [interval] By default the one that the kernel chose.
 * @returns {Content}
 */
function crop(content, interval) {
  const { x_range, lines, joins, points, bars, bands, entries, extent } = /** @type {Model} */ (
    content.properties
  );
  const { start, end } = interval ?? x_range;
  /** @type {(source: Model, keep: (row: number) => boolean) => Model} */
  const filter = ({ data }, keep) => {
    const columns = /** @type {[string, any[]][]} */ (Object.entries(data));
    return {
      data: Object.fromEntries(columns.map(([name, all]) => [name, all.filter((_, row) => keep(row))])),
    };
  };
  /** @type {(times: number[], values: number[]) => boolean} */
  const hasSegment = (times, values) =>
    times.some(
      (time, i) =>
        time >= start && Number(times[i - 1]) <= end && [values[i - 1], values[i]].every(Number.isFinite),
    );
  const cropped = {
    lines: filter(lines, (row) => hasSegment(lines.data.x[row], lines.data.y[row])),
    points: filter(points, (row) => points.data.x[row] <= end && points.data.x[row] >= start),
    bands: filter(bands, (row) => bands.data.start[row] <= end && bands.data.end[row] >= start),
  };
  const { x, y } = /** @type {{x: number[][], y: Model}} */ (cropped.lines.data);
  for (const [row, times] of x.entries()) {
    // One more point on each side lets the line reach the edge.
    const first = Math.max(0, times.findIndex((time) => time >= start) - 1);
    const last = times.findIndex((time) => time > end) + 1 || times.length;
    [x[row], y[row]] = [times.slice(first, last), y[row].slice(first, last)];
  }
  const labels = [cropped.lines, cropped.points, joins, bars].flatMap(({ data }) => data.label);
  const legend = filter(entries, (row) => labels.includes(entries.data.label[row]));
  // Without a value other than zero, the y axis spans 0 to 1.
  const flat = ![...y.flat(), ...[cropped.points, joins, bars].flatMap(({ data }) => data.y.flat())].some(
    Boolean,
  );
  const numeric = typeof extent.data.y[0] === "number";
  const anchors = numeric ? { data: { x: [start, end], y: [0, Number(flat)] } } : extent;
  return {
    ...content,
    empty: !labels.length,
    properties: {
      ...content.properties,
      ...cropped,
      entries: legend,
      extent: anchors,
      x_range: { start, end },
    },
  };
}

/** One Bokeh figure. */
class Figure {
  /** @param {Handlers} handlers */
  constructor(handlers) {
    this.handlers = handlers;
    this.element = Object.assign(document.createElement("div"), { className: "sl-plot", role: "figure" });
    this.element.addEventListener("keydown", (event) => this.onKey(event));
    this.element.addEventListener("blur", () => this.highlight(-1));
    /** @type {Model} */
    this.plot = null;
    /** @type {Model} */
    this.view = null;
    /** @type {Map<string, Model>} */
    this.named = new Map();
    /** @type {Properties} */
    this.properties = {};
    this.loaded = "";
    this.highlighted = -1;
    this.dragging = false;
    this.isDark = false;
    this.sharesLegend = false;
    this.dispose = () => {};
  }

  /**
   * Create the models of a serialised figure, unless they exist.
   * @param {Model} Bokeh
   * @param {string} template
   * @param {string} theme A new theme needs a new canvas: the edge of the old one keeps its colour.
   */
  load(Bokeh, template, theme) {
    if (template + theme === this.loaded) return;
    const doc = Bokeh.require("document").Document.from_json(JSON.parse(template));
    const [plot] = doc.roots();
    Object.assign(this, { plot, view: null, loaded: template + theme, properties: {}, sharesLegend: false });
    this.named = new Map([...plot.references()].map((model) => [model.name, model]));
    plot.on_event("tap", (/** @type {Model} */ event) => this.onTap(event));
    if (!this.named.has("cursor")) return;
    plot.on_event("rangesupdate", (/** @type {Model} */ { x0, x1 }) =>
      this.handlers.zoom({ start: x0, end: x1 }),
    );
    plot.on_event("panstart", () => Object.assign(this, { dragging: true }));
    plot.on_event("panend", () => Object.assign(this, { dragging: false }));
    plot.on_event("reset", () => setTimeout(() => this.handlers.zoom(null))); // after its own range update
  }

  /**
   * Render newly loaded models in place of the previous ones.
   * @param {Model} Bokeh
   */
  async embed(Bokeh) {
    if (this.view) return;
    const doc = this.plot.document;
    const views = await Bokeh.embed.add_document_standalone(doc, this.element);
    this.dispose();
    this.dispose = () => {
      for (const view of [...views]) view.remove();
      Bokeh.documents.splice(Bokeh.documents.indexOf(doc), 1);
    };
    this.view = views.get(this.plot);
    Object.assign(this.element, { bokeh: this.view });
    this.element.dataset.ready = "";
    this.element.classList.toggle("sl-dark", this.isDark);
  }

  /** @param {Content} content */
  async fill({ properties, text, empty = false }) {
    if (properties === this.properties) return;
    for (const [name, values] of Object.entries(properties)) {
      const json = JSON.stringify(values);
      const moved = name === "x_range" && this.named.has("cursor"); // perhaps, by a tool
      if (moved ? this.dragging : json === JSON.stringify(this.properties[name])) continue;
      this.named.get(name)?.setv(JSON.parse(json, (_, value) => value ?? Number.NaN));
    }
    this.properties = properties;
    this.element.ariaLabel = text;
    this.element.classList.toggle("sl-empty", empty);
    this.element.tabIndex = this.targets().length ? 0 : -1;
    // BokehJS takes new data asynchronously, and a legend that is painted meanwhile throws.
    await new Promise((resolve) => setTimeout(resolve));
  }

  /** Save width in newly loaded models, so that a dashboard has room for four figures in a row. */
  compact() {
    if (this.view) return;
    this.plot.setv({
      min_border_left: 40,
      min_border_right: 12,

      toolbar_location: "above",
    });
    this.named.get("title")?.setv({ text_font_size: "12px" });
    this.named.get("x_axis")?.setv({ major_label_text_font_size: "10px" });
    this.named.get("x_axis")?.ticker.setv({ desired_num_ticks: 2 });
  }

  /**
   * Wrap the legend to the width of the figure.
   * @param {boolean} isShared Hides it, unless the user has added an item to those of the lines and the bands.
   */
  fitLegend(isShared) {
    const sources = this.properties.band_legend?.visible ? ["entries", "bands"] : ["entries"];
    const labels = new Set(sources.flatMap((name) => this.properties[name]?.data.label ?? []));
    const widths = [...labels].map((label) => 36 + 6 * label.length).sort((a, b) => b - a);
    let room = this.element.clientWidth - 60;
    const fitting = widths.filter((width) => {
      room -= width;
      return room > 0;
    });
    const legend = this.plot.below.find((/** @type {Model} */ model) => model.type === "Legend");
    legend?.setv({ ncols: Math.max(1, fitting.length) });
    if (!this.view) legend?.setv({ stylesheets: [...legend.stylesheets, WRAPPED_LABELS] });
    if (isShared !== this.sharesLegend) legend?.setv({ visible: !isShared || legend.items.length > 2 });
    this.sharesLegend = isShared;
  }

  /**
   * Apply the page's colours to newly loaded models: style sheets do not reach a canvas.
   * @param {CSSStyleDeclaration} style
   */
  paint({ color, backgroundColor }) {
    if (this.view) return;
    this.isDark = Boolean(this.element.closest("[data-jp-theme-light=false]"));
    this.plot.setv({ background_fill_color: backgroundColor, border_fill_color: backgroundColor });
    this.named.get("cursor")?.setv({ line_color: color });
    this.named.get("mark_labels")?.setv({ text_color: color, background_fill_color: backgroundColor });
    this.named.get("seat_numbers")?.glyph.setv({ text_color: color });
    for (const model of this.plot.references()) {
      if (model.type === "Title") model.setv({ text_color: color });
      if (model.type === "Legend")
        model.setv({ label_text_color: color, background_fill_color: backgroundColor });
      if (model.type === "Grid") model.setv({ grid_line_color: color, grid_line_alpha: 0.12 });
      if (model.type.endsWith("Axis")) {
        model.setv({ axis_label_text_color: color, major_label_text_color: color });
        model.setv({ axis_line_color: "#888", major_tick_line_color: "#888" });
      }
    }
  }

  /** @param {StageTime} [time] */
  showCursor(time) {
    const cursor = this.named.get("cursor");
    cursor?.setv(time && !time.live ? { visible: true, location: time.at * 1000 } : { visible: false });
  }

  /** @returns {{source: string, row: number, data: Model}[]} The points and bars that can be chosen. */
  targets() {
    return ["points", "bars"].flatMap((source) => {
      const data = this.properties[source]?.data;
      return /** @type {string[]} */ (data?.key ?? []).flatMap((key, row) =>
        key ? [{ source, row, data }] : [],
      );
    });
  }

  /** @param {{x: number, sx: number, sy: number}} event */
  onTap({ x, sx, sy }) {
    if (!this.view) return; // it is being rebuilt
    const { x_scale, y_scale, bbox } = this.view.frame;
    let [nearest, reach] = ["", REACH];
    for (const { source, row, data } of this.targets()) {
      const dx = Math.abs(x_scale.compute(data.x[row]) - sx);
      const distance =
        source === "bars"
          ? dx - (x_scale.compute(data.width[row]) - x_scale.compute(0)) / 2
          : Math.hypot(dx, y_scale.compute(data.y[row]) - sy);
      if (distance <= reach) [nearest, reach] = [data.key[row], distance];
    }
    if (nearest) this.handlers.tap(nearest);
    else if (this.named.has("cursor") && bbox.contains(sx, sy)) this.handlers.seek(x / 1000);
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const targets = this.targets();
    const current = targets[this.highlighted];
    if (event.key === "ArrowRight") this.highlight(Math.min(targets.length - 1, this.highlighted + 1));
    else if (event.key === "ArrowLeft") this.highlight(Math.max(0, this.highlighted - 1));
    else if (event.key === "Enter" && current) this.handlers.tap(current.data.key[current.row]);
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  /** @param {number} index Of a target; -1 for none. */
  highlight(index) {
    this.highlighted = index;
    const target = this.targets()[index];
    for (const source of ["points", "bars"]) {
      this.named.get(source)?.selected.setv({ indices: target?.source === source ? [target.row] : [] });
    }
    this.handlers.announce(target ? `${target.data.label[target.row]} ${target.data.tip[target.row]}` : "");
  }

  remove() {
    this.dispose();
    this.element.remove();
  }
}

/** @param {{model: Model, el: HTMLElement}} context */
function render({ model, el }) {
  const root = Object.assign(document.createElement("div"), { className: "sl-chart" });
  const grid = Object.assign(document.createElement("div"), { className: "sl-plots" });
  const note = Object.assign(document.createElement("p"), { textContent: "Loading charts…" });
  const status = Object.assign(document.createElement("p"), { role: "status" });
  const legend = Object.assign(document.createElement("div"), { className: "sl-legend" });
  root.append(grid, legend, note, status);
  el.append(root);

  /** @type {Figure[]} */
  const figures = [];
  /** @type {Interval | null} */
  let zoom = null;
  let queue = Promise.resolve();
  let stageSpan = 0;
  let queued = false;
  let visible = true;
  let hasRequestedAll = false;

  /** @returns {(Element & {time?: StageTime}) | null | undefined} The stage of the dashboard that this chart is in. */
  const stage = () => el.closest(".sl-board")?.querySelector(".sl-stage");

  /** @type {Handlers} */
  const handlers = {
    tap: (key) => model.send({ tap: key }),
    seek: (detail) => stage()?.dispatchEvent(new CustomEvent("sl-seek", { detail })),
    zoom: (interval) => {
      zoom = interval;
      schedule();
    },
    announce: (text) => status.replaceChildren(text),
  };

  async function draw() {
    const Bokeh = await loadBokeh(model).finally(() => {
      queued = false;
    });
    if (!el.isConnected) return; // the resize observer tries again
    const slot = stage()?.querySelector(".charts");
    if (slot && root.parentNode !== slot) slot.append(root);
    if (slot && !visible && figures.length) return;
    /** @type {Content[]} */
    const plots = model.get("content");
    /** @type {number[] | undefined} A dashboard shows only the plots of its selection. */
    const featured = slot ? model.get("featured") : undefined;
    const content = featured?.map((index) => plots[index]) ?? plots;
    const time = stage()?.time;
    if (!time && !plots.every(Boolean)) {
      // The kernel has sent only what a dashboard needs. Wait for its stage, or else for the rest.
      if (hasRequestedAll || el.closest(".sl-board")) return;
      hasRequestedAll = true;
      return request(model, { all: true });
    }
    const linked = time && { start: time.from * 1000, end: time.to * 1000 };
    const span = linked ? Math.round(linked.end - linked.start) : 0;
    if (span !== stageSpan) [zoom, stageSpan] = [null, span]; // zooming the stage overrides zooming a chart
    const style = getComputedStyle(root);
    const templates = model.get("templates");
    for (const figure of figures.splice(content.length)) figure.remove();
    while (figures.length < content.length) {
      const figure = new Figure(handlers);
      figures.push(figure);
      grid.append(figure.element);
    }
    const shared = featured
      ? sharedEntries(content.map((plot) => crop(plot, zoom ?? linked).properties))
      : null;
    legend.replaceChildren(...(shared ?? []).map(legendItem));
    for (const [index, plot] of content.entries()) {
      const figure = /** @type {Figure} */ (figures[index]);
      if (!style.color) return; // detached meanwhile
      figure.load(Bokeh, templates[plot.template], style.color + style.backgroundColor);
      await figure.fill(figure.named.has("cursor") ? crop(plot, zoom ?? linked) : plot);
      if (slot) figure.compact();
      figure.fitLegend(Boolean(shared));
      figure.paint(style);
      figure.showCursor(time);
      await figure.embed(Bokeh);
    }
    note.textContent = slot ? "" : model.get("note"); // a dashboard shows it on top
    if (model.get("_behind")) note.textContent = BEHIND;
  }

  function schedule() {
    if (queued) return;
    queued = true;
    queue = queue.then(draw).catch((error) => {
      console.error(error);
      note.textContent = `The chart could not be drawn (${error}). Run its cell again.`;
    });
  }

  /** @param {Event} event */
  function onTime({ target }) {
    if (target === stage()) schedule();
  }

  const events = ["change:content", "change:featured", "change:templates", "change:note", "change:_behind"];
  for (const event of events) model.on(event, schedule);
  document.addEventListener("sl-time", onTime);
  const theme = new MutationObserver(schedule);
  theme.observe(document.body, { attributeFilter: ["data-jp-theme-name", "data-jp-theme-light"] });
  const size = new ResizeObserver(schedule);
  size.observe(root);
  const viewport = new IntersectionObserver((entries) => {
    visible = Boolean(entries.at(-1)?.isIntersecting);
    if (visible) schedule();
  });
  viewport.observe(root);

  return () => {
    for (const event of events) model.off(event, schedule);
    document.removeEventListener("sl-time", onTime);
    for (const observer of [theme, size, viewport]) observer.disconnect();
    queue.then(() => {
      for (const figure of figures) figure.remove();
      root.remove();
    });
  };
}

export default { render };
