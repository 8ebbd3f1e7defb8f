// The sequence diagram of a replay: a lane for each participant, and steps from left to right.
import { crossAt, headAt, html, svg } from "../shared/elements.js";
import { copiesOf, GAP, layOut, SLANT, SYMBOL_WIDTH } from "./layout.js";

/**
 * @typedef {object} Mark An arrow from `lane` to `to`, or an event on `lane`.
 * @property {"call" | "cast" | "reply" | "event"} kind
 * @property {number} lane
 * @property {number} to
 * @property {string} label
 * @property {string} symbol
 * @property {boolean} bad
 * @property {boolean} repeated
 * @property {string} call
 * @property {number} count
 * @property {string} [note]
 * @typedef {object} Step
 * @property {number} at
 * @property {string} text
 * @property {Mark[]} marks
 * @property {object} rows
 * @property {"routine" | "ordinary" | "cause"} [weight]
 * @property {import("./seats.js").Hall[]} [seats]
 */

/** The distance between two lanes, in pixels. */
const SPACING = 36;
const LINE_HEIGHT = 11.5;

/**
 * @param {string[]} lines
 * @param {number} x
 * @param {number} y
 */
function label(lines, x, y) {
  const spans = lines.map((line, row) => svg("tspan", { x, y: y + row * LINE_HEIGHT }, `${line} `));
  return svg("text", { class: "small" }, ...spans);
}

/** @param {string} name Let it wrap between its sandbox and its process. */
const breakable = (name) => name.split(/(?<=\/)/).flatMap((part) => [part, html("wbr")]);

export class Sequence {
  /** @param {(step: number) => void} onSelect */
  constructor(onSelect) {
    this.onSelect = onSelect;
    this.names = html("div", { class: "lanes" });
    this.canvas = svg("svg");
    this.scroller = html("div", { class: "scroller", tabindex: -1 }, this.canvas);
    this.element = html("div", { class: "sequence", "aria-hidden": "true" }, this.names, this.scroller);
    /** @type {{group: SVGElement, left: number, right: number}[]} */
    this.columns = [];
  }

  /** @param {number} lane */
  y(lane) {
    return 10 + lane * SPACING;
  }

  /**
   * @param {string[]} lanes
   * @param {Step[]} steps
   * @param {number} violation The step at which a check failed, or -1.
   * @param {number} rest The step that should be in view together with its causes.
   */
  draw(lanes, steps, violation, rest) {
    const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));
    ruler.font = `11px ${getComputedStyle(this.element).fontFamily}`;
    const placed = layOut(steps, rest, this.scroller.clientWidth, (line) => ruler.measureText(line).width);
    const height = this.y(Math.max(1, lanes.length - 1)) + 33;
    this.names.replaceChildren(
      ...lanes.map((name, lane) =>
        html("span", { title: name, style: `top:${this.y(lane) - 7}px` }, ...breakable(name)),
      ),
    );
    /** @type {Map<string, {x: number, lane: number}>} Where each caller began to wait. */
    const waiting = new Map();
    this.columns = steps.map((step, index) => {
      const marks = placed[index] ?? [];
      const left = Math.min(...marks.map(({ x }) => x)) - GAP + 1;
      const right = Math.max(...marks.map(({ right }) => right)) + GAP - 1;
      const top = Math.min(...step.marks.map(({ lane, to }) => this.y(Math.min(lane, to)))) - 7;
      const bottom = Math.max(
        ...step.marks.map(({ lane, to }) => this.y(Math.max(lane, to)) + (lane === to ? 31 : 5)),
      );
      const group = svg(
        "g",
        { class: `step ${index === violation ? "violation" : ""}` },
        svg("title", {}, step.text),
      );
      for (const { mark, lines, x } of marks) {
        const since = waiting.get(mark.call);
        const end = x + (mark.kind === "reply" ? SLANT : 0);
        if (since)
          group.append(svg("path", { class: "wait", d: `M${since.x} ${this.y(since.lane)}H${end}` }));
        const start = mark.lane === mark.to ? x + SYMBOL_WIDTH : x;
        if (mark.kind === "call" && mark.call) waiting.set(mark.call, { x: start, lane: mark.lane });
        this.drawMark(group, mark, lines, x);
      }
      group.prepend(
        svg("rect", { class: "column", x: left, y: top, width: right - left, height: bottom - top, rx: 3 }),
      );
      group.addEventListener("click", () => this.onSelect(index));
      return { group, left, right };
    });
    const width = Math.max(0, ...this.columns.map(({ right }) => right));
    this.canvas.setAttribute("style", `width:max(100%, ${width + 1}px);height:${height}px`);
    this.canvas.replaceChildren(
      ...lanes.map((_, lane) =>
        svg("line", { class: "lane", x2: "100%", y1: this.y(lane), y2: this.y(lane) }),
      ),
      ...this.columns.map(({ group }) => group),
    );
  }

  /**
   * Draw a mark from `x` on.
   * @param {SVGElement} parent
   * @param {Mark} mark
   * @param {string[]} lines Its label.
   * @param {number} x
   */
  drawMark(parent, mark, lines, x) {
    const group = svg("g", {
      class: `mark ${mark.kind} ${mark.bad ? "bad" : ""} ${mark.repeated ? "repeated" : ""}`,
    });
    parent.append(group);
    const offsets = copiesOf(mark).map((offset) => x + offset);
    const last = offsets.at(-1) ?? x;
    const y = this.y(mark.lane);
    if (mark.lane === mark.to) {
      const symbol = mark.symbol || (mark.kind === "reply" ? "←" : "→");
      group.append(
        ...offsets.slice(0, -1).map((left) => svg("path", { d: `M${left} ${y - 5}v10` })),
        svg("text", { class: "symbol strong", x: last, y: y + 4.5 }, symbol),
        label(lines, x, y + 16),
      );
      return;
    }
    const direction = Math.sign(mark.to - mark.lane);
    const tip = this.y(mark.to) - direction * (mark.bad ? 11 : 2);
    group.append(
      ...offsets.map((left) => svg("path", { class: "shaft", d: `M${left} ${y}L${left + SLANT} ${tip}` })),
      mark.bad ? crossAt(last + SLANT, tip) : headAt(last + SLANT, tip, SLANT, tip - y),
      label(
        lines,
        last + SLANT + GAP + 2,
        y + (direction * SPACING - (lines.length - 1) * LINE_HEIGHT) / 2 + 4,
      ),
    );
  }

  /**
   * Highlight a step and scroll to it, leaving most of the room to what led up to it.
   * @param {number} current
   */
  select(current) {
    for (const [index, { group }] of this.columns.entries()) {
      group.classList.toggle("current", index === current);
      group.classList.toggle("future", index > current);
    }
    const column = this.columns[current];
    const { scrollLeft, clientWidth } = this.scroller;
    if (column && column.right <= clientWidth) this.scroller.scrollLeft = 0;
    else if (column && (column.left < scrollLeft || column.right > scrollLeft + clientWidth)) {
      this.scroller.scrollLeft = Math.min(column.left, column.right + GAP - clientWidth);
    }
  }
}
