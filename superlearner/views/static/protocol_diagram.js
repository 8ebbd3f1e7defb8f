// The debugger's space-time diagram: a lane per member, and a column per step. Only what is in view is drawn.
import { crossAt, headAt, html, svg } from "./elements.js";
import { describeOperation } from "./protocol_run.js";

/**
 * @typedef {import("./protocol_run.js").ProtocolRun} ProtocolRun
 * @typedef {import("./protocol_run.js").ProtocolStep} ProtocolStep
 * @typedef {import("./protocol_run.js").Message} Message
 * @typedef {{text: string, lane: string, side: number, kind: string}} Label Above (-1) or below (1) a lane.
 * @typedef {{first: number, last: number, step: ProtocolStep, labels: Label[], x: number}} Column A step or a fold.
 */

/** In characters. */
const MAX_LABEL = 40;
/** In pixels. */

const AXIS = 16;
const MIN_PITCH = 24;
const MAX_PITCH = 96;
/** A run that fits at this pitch gets detailed labels. */
const ROOMY_PITCH = 72;
const FOLD_WIDTH = 44;
const STUB_X = 22;
const STUB_Y = 10;
/** @type {Record<string, string>} What the axis says of the network's own steps. */
const NETWORK = { start: "start", partition: "split", heal: "heal", stabilize: "calm", duplicate: "copy" };
/** @type {Record<string, [disc: boolean, path: string]>} Symbols on a lane; the first that applies is drawn. */
const SYMBOLS = {
  power_failure: [true, "M1.5-4.5L-2.5.5h5L-1.5 4.5"],
  error: [true, "M0-4v5m0 1.5v1.5"],
  kill: [false, "M-5-5l10 10m0-10l-10 10"],
  restart: [true, "M-1.5-3l4 3l-4 3z"],
  timer: [true, "M0-4V0h3"],
  request: [true, "M-3 0h6M0-3v6"],
};

export class Diagram {
  /** @param {(column: Column) => void} onSelect */
  constructor(onSelect) {
    this.names = html("div", { class: "lanes" });
    this.canvas = svg("svg");
    this.scroller = html("div", { class: "scroller", tabindex: -1 }, this.canvas);
    this.element = html("div", { class: "sequence", "aria-hidden": "true" }, this.names, this.scroller);
    this.onSelect = onSelect;
    /** The variable whose changes replace the notes, if any. */
    this.watched = "";
    this.ruler = /** @type {CanvasRenderingContext2D} */ (html("canvas").getContext("2d"));
    /** @type {Map<string, number>} */
    this.widths = new Map();
    /** @type {Column[]} */
    this.columns = [];
    /** @type {Column[]} The column of each step. */
    this.columnOf = [];
    this.run = /** @type {ProtocolRun} */ ({});
    this.current = this.spacing = this.height = this.width = this.drawnAt = 0;
    this.scroller.addEventListener("scroll", () => this.scroller.scrollLeft !== this.drawnAt && this.draw());
  }

  /** The width of a label. @param {string} text */
  measure(text) {
    const width = this.widths.get(text) ?? this.ruler.measureText(text).width;
    this.widths.set(text, width);
    return width;
  }

  /** @type {(lane: string) => number} */
  y = (lane) => AXIS + 22 + this.run.view.lanes.indexOf(lane) * this.spacing;
  /** @type {(step: number) => number} */
  x = (step) => this.columnOf[step]?.x ?? this.width;

  /**
   * @param {ProtocolRun} run
   * @param {[number, number][]} folds
   */
  layOut(run, folds) {
    this.run = run;
    const { lanes, steps, members } = run.view;
    this.spacing = Math.max(29, Math.min(56, Math.floor(168 / Math.max(1, lanes.length - 1))));
    this.height = this.y(lanes.at(-1) ?? "") + 25;
    this.names.replaceChildren(
      ...lanes.map((name, lane) =>
        html(
          "span",
          { title: name, class: lane < members ? "member" : "", style: `top:${this.y(name) - 9}px` },
          name,
        ),
      ),
    );
    const font = `11px ${getComputedStyle(this.element).fontFamily}`;
    if (font !== this.ruler.font) this.widths.clear();
    this.ruler.font = font;
    const ends = new Map(folds);
    this.columns = [];
    this.columnOf = [];
    for (const [first, step] of steps.entries()) {
      if (this.columnOf[first]) continue;
      const last = ends.get(first) ?? first;
      const column = { first, last, step, labels: [], x: 0 };
      this.columns.push(column);
      for (let index = first; index <= last; index++) this.columnOf[index] = column;
    }
    const room = this.scroller.clientWidth;
    for (const detailed of this.columns.length * ROOMY_PITCH < room ? [true, false] : [false]) {
      for (const column of this.columns) {
        if (column.first === column.last) column.labels = this.labels(column.step, detailed);
      }
      if (detailed && this.place(ROOMY_PITCH) <= room) break;
    }
    let pitch = Math.max(MIN_PITCH, Math.min(MAX_PITCH, Math.floor(room / this.columns.length)));
    while (pitch > MIN_PITCH && this.place(pitch) > room) pitch--;
    this.width = Math.max(room, this.place(pitch));
    this.canvas.setAttribute("style", `width:${this.width}px;height:${this.height}px`);
  }

  /**
   * A message's label is on the side from which it arrives, and what it changes on the other.
   * @param {ProtocolStep} step
   * @param {boolean} detailed Whether to show the whole message, and a second note.
   * @returns {Label[]}
   */
  labels({ kind, member, message: id, again, notes, changes, lost }, detailed) {
    const { lanes, members } = this.run.view;
    const message = kind === "duplicate" ? undefined : this.run.messages.get(id);
    const side = message && this.y(message.source) > this.y(message.target) ? 1 : -1;
    const whole = detailed && message && message.text.length <= MAX_LABEL;
    const text = `${whole ? message.text.replaceAll("''", '""').replaceAll("'", "") : message?.label}${again ? " again" : ""}`;
    const value = changes[member]?.[this.watched];
    const note = this.watched
      ? value && `${this.watched}=${value.length > MAX_LABEL ? `…${value.slice(-MAX_LABEL)}` : value}`
      : notes.slice(0, detailed || kind === "restart" ? 2 : 1).join(" ");
    return [
      message && { text, lane: message.target, side, kind: lost.includes(id) ? "lost" : "message" },
      note &&
        lanes.indexOf(member) < members && {
          text: note,
          lane: member,
          side: message ? -side : member === lanes[0] ? -1 : 1,
          kind: "note",
        },
    ].flatMap((label) => label || []);
  }

  /**
   * Place the columns at least `pitch` apart, and so that no labels overlap; return the total width.
   * @param {number} pitch
   */
  place(pitch) {
    /** @type {Map<number, number>} Where the last label in each row ends. */
    const rows = new Map();
    const bars = new Map(this.run.view.operations.map((each) => [each.ended ?? this.run.last, each]));
    // Between close lanes there is room for only one row.
    /** @type {(lane: string, side: number) => number} */
    const row = (lane, side) => this.y(lane) + side * (this.spacing < 46 ? this.spacing / 2 : 1);
    let x = 18 - pitch;
    for (const column of this.columns) {
      const padding = column.last > column.first ? FOLD_WIDTH / 2 : 0;
      const bar = bars.get(column.last);
      x += pitch + padding;
      if (bar && bar.began < column.first)
        x = Math.max(x, this.x(bar.began) + this.measure(describeOperation(bar)) + 16);
      for (const { text, lane, side } of column.labels) {
        x = Math.max(x, (rows.get(row(lane, side)) ?? 0) + this.measure(text) / 2 + 8);
      }
      for (const { text, lane, side } of column.labels) rows.set(row(lane, side), x + this.measure(text) / 2);
      column.x = Math.round(x);
      x += padding;
    }
    return Math.ceil(Math.max(x + 26, ...rows.values())) + 2;
  }

  /** @param {number} current */
  select(current) {
    this.current = current;
    const { scrollLeft, clientWidth } = this.scroller;
    const x = this.x(current);
    if (x < scrollLeft + 60 || x > scrollLeft + clientWidth - 60)
      this.scroller.scrollLeft = x - clientWidth * 0.7;
    this.draw();
  }

  draw() {
    const { run, current } = this;
    this.drawnAt = this.scroller.scrollLeft;
    const [left, right] = [this.drawnAt - 200, this.drawnAt + this.scroller.clientWidth + 200];
    const [back, arrows, front] = [svg("g"), svg("g"), svg("g")];
    for (const [position, column] of this.columns.entries()) {
      const next = this.columns[position + 1]?.x ?? this.width;
      const { first, last, step, x } = column;
      const state = `${first > current ? "future" : ""} ${column === this.columnOf[current] ? "current" : ""}`;
      const [arrow, marks] = [svg("g", { class: state }), svg("g", { class: `step ${state}` })];
      if (first === last && x >= left) {
        const arrived = step.kind === "deliver" && !step.lost.includes(step.message) ? [step.message] : [];
        const inView = (/** @type {string[]} */ ids) =>
          run.find(ids).filter(({ sent }) => this.x(sent) <= right);
        arrow.append(
          ...inView(arrived).map((message) => this.arrow(message, x, step.again ? "repeated" : "")),
          ...inView(step.lost).map((message) => this.arrow(message, x, "bad")),
        );
      }
      if (next >= left && x <= right) {
        back.append(...this.stretch(last, position ? x : 0, next));
        marks.append(...(first === last ? this.marks(column) : this.fold(column)));
        marks.addEventListener("click", () => this.onSelect(column));
        front.append(marks);
        const waiting = first === last ? run.find(step.sent).filter(({ until }) => until === Infinity) : [];
        arrow.append(...waiting.map((message) => this.arrow(message, x, "waiting")));
      }
      if (arrow.firstChild) arrows.append(arrow);
    }
    this.canvas.replaceChildren(back, ...this.bars(left, right), arrows, front);
  }

  /**
   * The lanes between a step and the next: dashed while a member is down, and shaded by side in a partition.
   * @type {(index: number, from: number, to: number) => SVGElement[]}
   */
  stretch = (index, from, to) => {
    const groups = this.run.moments[index]?.groups.toSorted((a, b) => b.length - a.length) ?? [];
    return this.run.view.lanes.flatMap((name) => {
      const d = `M${from} ${this.y(name)}H${to}`;
      const side = groups.findIndex((group) => group.includes(name));
      const lane = svg("path", { class: `lane ${this.run.state(index, name).down ? "off" : ""}`, d });
      return side > 0
        ? [
            svg("path", { class: "cut", d, "stroke-width": this.spacing, opacity: side / groups.length }),
            lane,
          ]
        : [lane];
    });
  };

  /**
   * An arrow that ends at `x`. A message that is lost as it is sent, or stays in flight, is a stub.
   * @type {(message: Message, x: number, style: string) => SVGElement}
   */
  arrow = ({ source, target, sent, kind, text }, x, style) => {
    const [x0, y0] = [this.x(sent), this.y(source)];
    const stub = style === "waiting" || x === x0;
    const rise = this.y(target) - y0;
    const onBar = this.run.view.lanes.indexOf(target) >= this.run.view.members;
    const [dx, dy] = stub
      ? [STUB_X, Math.sign(rise) * STUB_Y]
      : [x - x0, rise - (onBar ? 8 * Math.sign(rise) : 0)];
    const share = stub || onBar || style === "bad" ? 1 : 1 - 4 / Math.hypot(dx, dy);
    const [x1, y1] = [x0 + dx * share, y0 + dy * share];
    const bend = dy || stub ? "L" : `Q${x0 + dx / 2} ${y0 - 24} `;
    return svg(
      "g",
      { class: `mark ${kind} ${style}` },
      svg("title", {}, `${source} → ${target}: ${text}`),
      svg("path", { class: "shaft", d: `M${x0} ${y0}${bend}${x1} ${y1}` }),
      style === "waiting" ? "" : style === "bad" ? crossAt(x1, y1) : headAt(x1, y1, dx, dy || 48),
    );
  };

  /** @param {Column} column */
  marks({ first: index, step, labels, x }) {
    const { violation } = this.run.view;
    const flagged =
      violation && (index === this.run.last ? "violated" : index === violation.earlier && "earlier");
    const parts = [
      svg("title", {}, `Step ${index}: ${step.text}`),
      svg("rect", {
        class: `column ${flagged || ""}`,
        x: x - 12,
        y: 0.5,
        width: 24,
        height: this.height - 1,
        rx: 4,
      }),
      svg(
        "text",
        { class: "axis middle", x, y: 12 },
        NETWORK[step.kind] ?? (index < 100 || index % 5 === 0 ? String(index) : ""),
      ),
    ];
    for (const name of new Set([step.member, ...step.marks.map(([member]) => member)].filter(Boolean))) {
      const kinds = step.marks.flatMap(([member, kind]) => (member === name ? kind : []));
      if (name === step.member) kinds.push(step.kind);
      const [kind, [disc, d]] = Object.entries(SYMBOLS).find(([each]) => kinds.includes(each)) ?? [
        "dot",
        [false, ""],
      ];
      if (kind === "dot" && this.run.view.lanes.indexOf(name) >= this.run.view.members) continue;
      const symbol = svg("g", { class: `symbol is-${kind}`, transform: `translate(${x} ${this.y(name)})` });
      symbol.append(svg("circle", { r: disc ? 6.5 : d ? 0 : 2.5 }), svg("path", { d }));
      if (kinds.includes("write"))
        symbol.append(svg("rect", { x: disc ? 9 : 5, y: -2.5, width: 5, height: 5 }));
      parts.push(symbol);
    }
    for (const { text, lane, side, kind } of labels) {
      parts.push(
        svg(
          "text",
          { class: `small middle halo is-${kind}`, x, y: this.y(lane) + (side < 0 ? -12 : 20) },
          text,
        ),
      );
    }
    return parts;
  }

  /** @param {Column} column */
  fold({ first, last, x }) {
    const box = { x: x - FOLD_WIDTH / 2, y: 0.5, width: FOLD_WIDTH, height: this.height - 1, rx: 4 };
    return [
      svg("title", {}, `Steps ${first} to ${last} have no effect, or repeat earlier ones. Click to unfold.`),
      svg("rect", { class: "fold", ...box }),
      svg("text", { class: "middle", x, y: this.height / 2 }, `+${last - first + 1}`),
      svg("text", { class: "small middle soft", x, y: this.height / 2 + 14 }, "steps"),
    ];
  }

  /**
   * The clients' operations. One without a reply is drawn until its client begins another.
   * @type {(left: number, right: number) => SVGElement[]}
   */
  bars = (left, right) => {
    const { operations, violation } = this.run.view;
    return operations.flatMap((operation, index) => {
      const { client, began, ended } = operation;
      const until = ended ?? operations.find((each) => each.client === client && each.began > began)?.began;
      const [from, to, y] = [
        this.x(began) - 8,
        until === undefined ? this.width - 1 : this.x(until) + 8,
        this.y(client),
      ];
      if (to < left || from > right) return [];
      const text = describeOperation(operation);
      const style = [
        violation?.operations.includes(index) && "unordered",
        ended === null && "pending",
        began > this.current && "future",
      ];
      const x = Math.max(from + 20, Math.min(this.drawnAt + 4, to - this.measure(text) - 16));
      return svg(
        "g",
        { class: `operation ${style.filter(Boolean).join(" ")}` },
        svg("rect", { x: from, y: y - 8, width: to - from, height: 16, rx: 8 }),
        svg("text", { class: "small", x, y: y + 4 }, text),
      );
    });
  };
}
