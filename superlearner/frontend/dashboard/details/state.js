// The State tab: what a process is running, its state as a tree, and its queue, timers, links and monitors.
import { button, html, setText } from "../../shared/elements.js";
import { refill } from "../refill.js";
import { lasting, plural } from "../units.js";
import { facts, note } from "./parts.js";

/** @import { Details, Inspection, StateRow } from "./types.js" */

/** Seconds after which a running call shows its stack. */
const SLOW = 1;
/** Milliseconds for which a value stays marked after it has changed. */
const MARKED = 2500;

/** @param {Inspection} process */
function activity({ running, queued }) {
  const calls = running.map(({ name, seconds }) =>
    seconds === null ? name : `${name}, for ${lasting(seconds)}`,
  );
  return `Now: ${calls.join("; ") || "idle"} · ${queued.toLocaleString("en")} ${plural(queued, "message")} queued`;
}

export class StateTab {
  /** @param {() => void} redraw */
  constructor(redraw) {
    this.redraw = redraw;
    /** @type {Set<string>} The paths of the open rows. */
    this.expanded = new Set();
    /** @type {Map<string, {text: string, changedAt: number}>} */
    this.seen = new Map();
    this.now = html("p", { class: "activity" });
    this.stack = html("pre", { class: "stack" });
    this.tree = html("ul", { class: "state-tree", "aria-label": "State" });
    this.rest = html("div");
    this.element = html("div", {}, this.now, this.stack, this.tree, this.rest);
  }

  /** @param {Details} details */
  draw({ process, unavailable = "", refusal }) {
    setText(this.now, process ? activity(process) : unavailable);
    const slow = process?.running.filter(({ seconds }) => seconds === null || seconds > SLOW) ?? [];
    setText(this.stack, slow.map(({ stack }) => stack).join("\n"));

    const rows = process?.state ?? [];
    const changed = this.changes(rows);
    refill(this.tree, [rows, changed], () => rows.map((row, index) => this.line(row, changed[index])));

    /** @type {[string, string][]} */
    const related = process
      ? [
          ["Queue", [...process.queue, ...(process.queued > process.queue.length ? ["…"] : [])].join(", ")],
          ["Timers", process.timers.map(({ what, seconds }) => `${what} in ${lasting(seconds)}`).join(", ")],
          ["Process", process.name === process.pid ? process.pid : `${process.name} ${process.pid}`],
          ["Links", process.links.join(", ")],
          ["Monitors", process.monitors.join(", ")],
          ["Monitored by", process.monitored_by.join(", ")],
        ]
      : [];
    refill(this.rest, [related, refusal], () => [
      note(refusal && `The full state and Send are hidden. ${refusal}`),
      facts(related),
    ]);
  }

  /** Return for each row whether its value has changed recently. @param {StateRow[]} rows */
  changes(rows) {
    const now = performance.now();
    const marks = rows.map(({ path, text }) => {
      const before = this.seen.get(path) ?? { text, changedAt: -Infinity };
      return before.text === text ? before : { text, changedAt: now };
    });
    // The last values are kept during a restart, so that what it has reset is marked.
    if (rows.length) this.seen = new Map(rows.map(({ path }, index) => [path, marks[index]]));
    return marks.map(({ changedAt }) => now - changedAt < MARKED);
  }

  /** @type {(row: StateRow, hasChanged: boolean) => HTMLElement} */
  line({ path, depth, key, text, expandable, expanded }, hasChanged) {
    const toggle = () => {
      if (!this.expanded.delete(path)) this.expanded.add(path);
      this.redraw();
    };
    const label = key || (path ? "" : "state");
    const name = expandable
      ? button(key || "value", toggle, { "aria-expanded": expanded, "data-focus": path })
      : label && html("span", {}, label);
    const value = hasChanged
      ? html("mark", { title: "Changed" }, text)
      : html("span", { class: expandable && "soft" }, text);
    return html("li", { style: `margin-left:${depth * 14}px` }, name, value);
  }
}
