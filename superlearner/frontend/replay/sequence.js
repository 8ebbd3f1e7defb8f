// The sequence diagram of a replay: a lane for each participant, and steps from left to right.
import { crossAt, headAt, html, svg, textWidth } from "../shared/elements.js";
import { copiesOf, GAP, layOut, SLANT, SYMBOL_WIDTH } from "./layout.js";
import { gatheredLanes, lanesOf, withLanes } from "./outline.js";

/** @import {Mark, Step} from "../generated/replay.js" */

/** The distance between two lanes, in pixels. */
const SPACING = 36;
const LINE_HEIGHT = 11.5;
/** The least pixels for the names of the lanes, and their greatest share of the width. */
const NAMES_WIDTH = 92;
const NAMES_SHARE = 0.3;
/** At most this many steps are drawn, around the selected one. */
const WINDOW = 300;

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

/**
 * Cut the middle of a name that two lines cannot hold: similar names mostly differ at an end.
 * @param {string} name
 * @param {number} width
 */
function fitted(name, width) {
  const letters = Math.floor((0.85 * name.length * width) / textWidth(name, 12));
  return 2 * letters < name.length ? `${name.slice(0, letters)}…${name.slice(-letters)}` : name;
}

export class Sequence {
  /**
   * @param {(step: number) => void} onSelect
   * @param {() => void} onOpen Called for a double click, which has selected its step.
   */
  constructor(onSelect, onOpen) {
    this.onSelect = onSelect;
    this.names = html("div", { class: "lanes" });
    this.canvas = svg("svg", { ondblclick: onOpen });
    this.scroller = html("div", { class: "scroller", tabindex: -1 }, this.canvas);
    this.element = html("div", { class: "sequence", "aria-hidden": "true" }, this.names, this.scroller);
    /** @type {{group: SVGElement, left: number, right: number, top: number, bottom: number}[]} */
    this.columns = [];
    this.shown = { lanes: 0, steps: /** @type {Step[]} */ ([]), violation: -1, rest: 0 };
    /** The lanes in their usual order, with the steps that refer to it. */
    this.given = { lanes: /** @type {string[]} */ ([]), steps: this.shown.steps };
    /** The first step that is drawn; -1 if none is. */
    this.first = -1;
    this.scroller.addEventListener("scroll", () => this.alignNames());
  }

  alignNames() {
    this.names.style.setProperty("--scrolled", `${-this.scroller.scrollTop}px`);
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
  show(lanes, steps, violation, rest) {
    this.given = { lanes, steps };
    this.shown = { ...this.shown, violation, rest };
    this.arrange(this.given);
  }

  /** If the lanes of a step are too far apart to be in view together, bring them closer. @param {number} index */
  gather(index) {
    const { clientHeight, scrollHeight } = this.scroller;
    const step = this.shown.steps[index];
    if (!step || scrollHeight <= clientHeight) return;
    const room = Math.floor((clientHeight - this.y(0)) / SPACING);
    const own = lanesOf(step);
    if (Math.max(...own) - Math.min(...own) < room) return;
    const { first } = this;
    const { lanes, steps } = this.given;
    this.arrange(withLanes(gatheredLanes(lanes, steps, index, room), lanes, steps));
    this.draw(first);
    this.scroller.scrollTop = 0;
  }

  /** @param {{lanes: string[], steps: Step[]}} diagram */
  arrange({ lanes, steps }) {
    const widest = Math.max(...lanes.flatMap((name) => name.split("/")).map((part) => textWidth(part, 12)));
    const width = Math.max(NAMES_WIDTH, Math.min(widest + 2 * GAP, NAMES_SHARE * this.element.clientWidth));
    this.names.style.flexBasis = `${width}px`;
    this.names.replaceChildren(
      ...lanes.map((name, lane) =>
        html(
          "span",
          { title: name, class: widest > width && "long", style: `top:${this.y(lane) - 7}px` },
          ...breakable(fitted(name, width)),
        ),
      ),
    );
    this.shown = { ...this.shown, lanes: lanes.length, steps };
    this.first = -1;
  }

  /** @param {number} first */
  draw(first) {
    this.first = first;
    const { lanes, violation } = this.shown;
    const steps = this.shown.steps.slice(first, first + WINDOW);
    const rest = this.shown.steps.length > WINDOW ? 0 : this.shown.rest;
    const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));
    ruler.font = `11px ${getComputedStyle(this.element).fontFamily}`;
    const placed = layOut(steps, rest, this.scroller.clientWidth, (line) => ruler.measureText(line).width);
    const height = this.y(Math.max(1, lanes - 1)) + 33;
    /** @type {Map<string, {x: number, lane: number} | null>} Where each caller began to wait; null once it has stopped. */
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
        { class: `step ${first + index === violation ? "violation" : ""} ${step.steps ? "fold" : ""}` },
        svg("title", {}, [step.text, ...step.marks.flatMap(({ content }) => content ?? [])].join("\n")),
      );
      for (const { mark, lines, x } of marks) {
        const since = waiting.get(mark.call);
        const end = x + (mark.kind === "reply" ? SLANT : 0);
        if (since)
          group.append(svg("path", { class: "wait", d: `M${since.x} ${this.y(since.lane)}H${end}` }));
        const start = mark.lane === mark.to ? x + SYMBOL_WIDTH : x;
        if (mark.kind !== "call") waiting.set(mark.call, null);
        else if (mark.call && since !== null) waiting.set(mark.call, { x: start, lane: mark.lane });
        this.drawMark(group, mark, lines, x);
      }
      group.prepend(
        svg("rect", { class: "column", x: left, y: top, width: right - left, height: bottom - top, rx: 3 }),
      );
      group.addEventListener("click", () => this.onSelect(first + index));
      return { group, left, right, top, bottom };
    });
    const width = Math.max(0, ...this.columns.map(({ right }) => right));
    this.canvas.setAttribute("style", `width:max(100%, ${width + 1}px);height:${height}px`);
    this.canvas.replaceChildren(
      ...Array.from({ length: lanes }, (_, lane) =>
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
      class: `mark ${mark.kind} ${mark.bad ? "bad" : ""} ${mark.repeated ? "repeated" : ""} ${mark.note === "held" ? "held" : ""}`,
    });
    parent.append(group);
    const offsets = copiesOf(mark).map((offset) => x + offset);
    const last = offsets.at(-1) ?? x;
    const y = this.y(mark.lane);
    if (mark.lane === mark.to) {
      const arrow = mark.kind === "reply" ? "←" : "→";
      const symbol = mark.symbol || (mark.note === "held" ? `${arrow}‖` : arrow);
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
   * @param {number} step
   */
  select(step) {
    const centred = Math.max(0, Math.min(step - WINDOW / 2, this.shown.steps.length - WINDOW));
    const isNearEdge = Math.abs(step - this.first - WINDOW / 2) > WINDOW / 3;
    if (this.first < 0 || (isNearEdge && centred !== this.first)) this.draw(centred);
    this.gather(step);
    const current = step - this.first;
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
    if (column) this.reveal(column.top, column.bottom + GAP);
    // A fold may have more lanes than fit; its first label stays in view.
    const y = this.y(this.shown.steps[step]?.marks[0]?.lane ?? 0);
    this.reveal(y - this.y(0), y + this.y(0));
  }

  /**
   * @param {number} top
   * @param {number} bottom
   */
  reveal(top, bottom) {
    const { scrollTop, clientHeight } = this.scroller;
    this.scroller.scrollTop = Math.min(top, Math.max(scrollTop, bottom - clientHeight));
    this.alignNames();
  }
}
