// Transactions on lanes: a box for each of their steps, and the numbered edges of a cycle between those boxes.
import { html, svg, textWidth } from "../shared/elements.js";

/** @import { LaneStepView, LanesView, StripView } from "../generated/debugger.js" */

/**
 * @typedef {{left: number, top: number, width: number, isFolded: boolean}} Box
 * @typedef {object} LaneOptions
 * @property {number} width
 * @property {number | null} selected The column of the highlighted step.
 * @property {(column: number) => void} [onSelect] Without it, the steps are no buttons.
 */

/** In pixels. Lanes that edges join are further apart. */
export const LANE_HEIGHT = 42;
const JOINED_LANES = { two: 92, more: 68 };
const BOX = { height: 36, padding: 12, folded: 20 };
const GAP = { least: 5, most: 44 };
const STRIP_HEIGHT = 23;
const BADGE = 9;
/** How far an edge starts and ends from the middle of a box, so that two edges at one box stay apart. */
const OFFSET = 7;

/** @param {LaneStepView} step */
const widthOf = ({ lines: [action, detail] }) =>
  Math.ceil(Math.max(textWidth(action, 12), textWidth(detail, 12, 600))) + BOX.padding;

/**
 * Give each step a box, from left to right. Where room is short, fold those that say least.
 * @type {(lanes: LanesView, options: LaneOptions, start: number, topOf: (lane: string) => number) => Box[]}
 */
function placeBoxes({ steps, foldable }, { width, selected, onSelect }, start, topOf) {
  const widths = steps.map(widthOf);
  const spare = () => width - start - widths.reduce((sum, each) => sum + each, 0);
  const folded = new Set();
  for (const column of foldable) {
    if (spare() >= GAP.least * steps.length) break;
    // A button must not move when it is pressed.
    if (column >= steps.length || (column === selected && !onSelect)) continue;
    widths[column] = BOX.folded;
    folded.add(column);
  }
  const most = onSelect ? GAP.most : 2 * GAP.least;
  const gap = Math.max(GAP.least, Math.min(most, Math.floor(spare() / steps.length)));
  let left = start;
  return steps.map(({ lane }, column) => {
    const box = { left, top: topOf(lane), width: widths[column], isFolded: folded.has(column) };
    left += box.width + gap;
    return box;
  });
}

/**
 * An arrow that leaves one box and enters another vertically.
 * @param {Box} start
 * @param {Box} end
 * @param {number} bend
 */
function curveBetween(start, end, bend) {
  const down = end.top > start.top ? 1 : -1;
  const [x0, y0] = [start.left + start.width / 2 - OFFSET, start.top + (down > 0 ? BOX.height : 0)];
  const [x1, y1] = [end.left + end.width / 2 + OFFSET, end.top + (down > 0 ? 0 : BOX.height)];
  const ys = [y0, y0 + down * bend, y1 - down * bend, y1 - down * 6];
  return {
    shaft: `M${x0} ${y0}C${x0} ${ys[1]} ${x1} ${ys[2]} ${x1} ${ys[3]}`,
    head: `M${x1} ${y1}l-4.5 ${-down * 9}h9z`,
    /** @param {number} t From 0 at its start to 1 at its end. */
    pointAt(t) {
      const weights = [(1 - t) ** 3, 3 * t * (1 - t) ** 2, 3 * t ** 2 * (1 - t), t ** 3];
      const y = weights.reduce((sum, weight, position) => sum + weight * ys[position], 0);
      return [x0 + (x1 - x0) * (weights[2] + weights[3]), y];
    },
  };
}

/**
 * The arrows of the edges. Each has its number at a point where it covers neither a lane nor another arrow.
 * @type {(edges: LanesView["edges"], boxes: Box[], bend: number) => SVGElement[]}
 */
function drawEdges(edges, boxes, bend) {
  const curves = edges.map(([from, to]) => curveBetween(boxes[from], boxes[to], bend));
  const samples = Array.from({ length: 41 }, (_, position) => position / 40);
  const points = curves.map(({ pointAt }) => samples.map(pointAt));
  const arrows = curves.map(({ shaft, head }) =>
    svg("g", { class: "edge" }, svg("path", { class: "curve", d: shaft }), svg("path", { d: head })),
  );
  const numbers = curves.map(({ pointAt }, position) => {
    const others = points.toSpliced(position, 1).flat();
    const isFree = (/** @type {number[]} */ [x, y]) =>
      others.every(([otherX, otherY]) => Math.hypot(x - otherX, y - otherY) > BADGE + 4) &&
      boxes.every(({ top }) => y < top - BADGE || top + BOX.height + BADGE < y);
    const [x, y] = [0.3, 0.2, 0.15, 0.45, 0.6, 0.75, 0.85].map(pointAt).find(isFree) ?? pointAt(0.15);
    const number = svg("text", { x, y: y + 4 }, String(position + 1));
    return svg("g", { class: "edge" }, svg("circle", { cx: x, cy: y, r: BADGE }), number);
  });
  return [...arrows, ...numbers];
}

/** @type {(lanes: LanesView, column: number, box: Box, options: LaneOptions) => HTMLElement} */
function drawStep({ steps, edges }, column, { left, top, width, isFolded }, { selected, onSelect }) {
  const { lane, kind, text, lines } = steps[column];
  const classes = [
    "lane-step",
    edges.some(([from, to]) => from === column || to === column) && "joined",
    column === selected && "selected",
    kind === "abort" && "aborted",
  ];
  const attributes = {
    class: classes.filter(Boolean).join(" "),
    style: `left:${left}px;top:${top}px;width:${width}px`,
    title: isFolded && `${lane} ${text}`,
  };
  const content = isFolded ? ["⋯"] : [lines[0], " ", html(kind === "append" ? "span" : "b", {}, lines[1])];
  if (!onSelect) return html("div", attributes, ...content);
  const control = { type: "button", "aria-label": `${lane} ${text}`, "aria-expanded": column === selected };
  const key = { "data-key": `column ${column}` }; // labels repeat
  return html("button", { ...attributes, ...control, ...key, onclick: () => onSelect(column) }, ...content);
}

/** @type {(strip: StripView, top: number, boxes: Box[], right: number) => HTMLElement[]} */
function drawStrip({ key, versions }, top, boxes, right) {
  const starts = versions.map(([column]) => boxes[column].left);
  const parts = versions.map(([, items], position) => {
    const width = (starts[position + 1] ?? right + 1) - starts[position] - 1;
    const style = `left:${starts[position]}px;top:${top}px;width:${width}px`;
    return html("div", { class: `strip ${items ? "filled" : ""}`, style, title: items }, items || "empty");
  });
  return [html("div", { class: "strip-name", style: `top:${top}px` }, key), ...parts];
}

/** @type {(lanes: LanesView, options: LaneOptions) => HTMLElement} */
export function drawLanes(lanes, options) {
  const { steps, edges, strips } = lanes;
  const names = [...new Set(steps.map(({ lane }) => lane))];
  const labels = [...names, ...strips.map(({ key }) => key)];
  const start = Math.ceil(Math.max(32, ...labels.map((label) => textWidth(label, 13, 600)))) + 14;
  const joined = names.length > 2 ? JOINED_LANES.more : JOINED_LANES.two;
  const pitch = edges.length ? joined : LANE_HEIGHT;
  const topOf = (/** @type {string} */ lane) => 3 + names.indexOf(lane) * pitch;
  const boxes = placeBoxes(lanes, options, start, topOf);
  const right = Math.max(options.width, ...boxes.map(({ left, width }) => left + width));
  const bottom = (names.length - 1) * pitch + LANE_HEIGHT;
  const height = bottom + (strips.length && 4 + strips.length * STRIP_HEIGHT);

  /** @type {(kind: string, top: number, from: number, to: number) => SVGElement} */
  const line = (kind, top, from, to) =>
    svg("path", { class: kind, d: `M${from} ${top + BOX.height / 2}H${to}` });
  const transactions = Map.groupBy(boxes, (_, column) => steps[column].operation);
  const lines = svg(
    "svg",
    { "aria-hidden": true, style: `width:${right}px;height:${bottom}px` },
    ...names.map((name) => line("track", topOf(name), start - 6, right)),
    ...[...transactions.values()].map((own) =>
      line("span", own[0].top, own[0].left, own[own.length - 1].left),
    ),
    ...drawEdges(edges, boxes, (pitch - BOX.height) * 0.7),
  );
  const spoken = steps.map(({ lane, text }) => `${lane} ${text}`).join(". ");
  const role = options.onSelect
    ? { role: "group", "aria-label": "Transactions" }
    : { role: "img", "aria-label": spoken };
  return html(
    "div",
    { class: "transactions", ...role },
    html(
      "div",
      { style: `height:${height}px` },
      lines,
      ...names.map((name) => html("b", { class: "lane-name", style: `top:${topOf(name)}px` }, name)),
      ...boxes.map((box, column) => drawStep(lanes, column, box, options)),
      ...strips.flatMap((strip, row) => drawStrip(strip, bottom + 4 + row * STRIP_HEIGHT, boxes, right)),
    ),
  );
}

/** The reason of each edge, by its number. @param {LanesView} lanes */
export function edgeList({ edges }) {
  const items = edges.map(([, , why], position) =>
    html("li", {}, html("span", { class: "badge" }, String(position + 1)), " ", html("span", {}, why)),
  );
  return items.length ? html("ol", { class: "reasons" }, ...items) : "";
}
