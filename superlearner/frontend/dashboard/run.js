// A run, live or recorded: an initial state and the changes since. It does not touch the page.
// @ts-nocheck
import { merged } from "../stage/state.js";
import { Samples } from "./samples.js";

const KEPT = 4000, STRIDE = 100;

export class Run {
  constructor({ start, first = 0, changes = [], samples = [], placed = [] }) {
    Object.assign(this, { start, first, changes: [], frames: [start], last: start, samples: new Samples(samples) });
    this.index();
    for (const change of changes) this.add(change);
    this.placed = new Map();
    for (const one of placed) this.place(one);
  }
  /** When the first node joined; there is nothing to show before that. */
  get begin() {
    if (Object.keys(this.start.nodes).length) return this.start.at;
    return this.changes.find(({ rows }) => rows?.nodes)?.at ?? this.start.at;
  }
  /** The number of the newest change. */
  get count() { return this.first + this.changes.length; }

  add(change) {
    this.changes.push(change);
    this.last = merged(this.last, change);
    if (this.changes.length % STRIDE === 0) this.frames.push(this.last);
    this.note(change);
    if (this.changes.length >= KEPT + STRIDE * 5) this.forget(STRIDE * 5);
  }
  /** Record the scores with which a sandbox was placed. */
  place([at, id, scores]) {
    this.placed.set(id, [...this.placed.get(id) ?? [], { at, scores }].slice(-100));
    if (this.placed.size > KEPT) this.placed.delete(this.placed.keys().next().value);
  }
  forget(many) {
    this.changes.splice(0, many);
    this.frames.splice(0, many / STRIDE);
    this.first += many;
    this.start = this.frames[0];
    this.index();
    for (const change of this.changes) this.note(change);
  }
  /** The state after the change with this number. */
  moment(number) {
    const upto = Math.max(0, Math.min(this.changes.length, number - this.first)), frame = Math.floor(upto / STRIDE);
    return this.changes.slice(frame * STRIDE, upto).reduce(merged, this.frames[frame]);
  }
  /** The number of the last change at or before a time. */
  numberAt(at) {
    let low = 0, high = this.changes.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.changes[middle].at <= at) low = middle + 1; else high = middle;
    }
    return this.first + low;
  }
  /** The last `most` lines of the event list up to a change. A line groups related changes, such as the sandboxes of a lost node. */
  told(shown, most, wanted) {
    const lines = [], together = new Map();
    for (let i = shown - this.first - 1; i >= 0 && lines.length < most; i--) {
      const change = this.changes[i];
      if (!change.say || !wanted(change) || change.kind === "operation_called") continue; // only its effects are listed
      if (change.with && together.has(change.with)) { together.get(change.with).unshift(change); continue; }
      lines.push([change]);
      if (change.with) together.set(change.with, lines.at(-1));
    }
    return lines.sort(([a], [b]) => a.n - b.n);
  }
  notable(number, step) {
    for (let i = number - this.first + (step > 0 ? 0 : -2); i >= 0 && i < this.changes.length; i += step)
      if (this.changes[i].say) return this.changes[i];
    return null;
  }

  // The data of the time axis, updated once for each change: node statuses, sandbox locations, marks, faults and alerts.
  index() {
    Object.assign(this, { lives: {}, homes: {}, marks: [], bands: [], noted: (this.noted ?? 0) + 1 });
    this.note({ at: this.start.at, rows: this.start });
  }
  note({ at, rows = {}, kind, mark, sandbox, node, off = rows.ended ? at : 0 }) {
    const put = (where, key, value, since = at) => {
      const runs = where[key] ??= [];
      if (runs.at(-1)?.value !== value) runs.push({ at: Math.max(since, runs.at(-1)?.at ?? 0), value });
    };
    for (const [name, node] of Object.entries(rows.nodes ?? {})) {
      put(this.lives, name, node === null ? "gone" : node.frozen ? "frozen" : node.status);
      if (!node || node.status === "down") this.samples.end("node", name, at);
    }
    for (const [id, one] of Object.entries(rows.sandboxes ?? {})) {
      const lives = one?.node && !["gone", "stopped", "failed", "lost"].includes(one.status);
      put(this.homes, id, lives ? `${one.node} ${one.epoch}` : "");
      if (!lives) this.samples.end("sandbox", id, at);
    }
    if (off) { // the cluster was down from then until its next start
      for (const [where, value] of [[this.lives, "gone"], [this.homes, ""]]) for (const key of Object.keys(where)) put(where, key, value, off);
      for (const [kind, things] of Object.entries(this.samples.of)) for (const name of things.keys()) this.samples.end(kind, name, off);
    }
    for (const what of ["faults", "alerts"]) if (rows[what]) {
      const open = this.bands.filter(one => one.kind === what && !one.end), now = new Map(rows[what].map(one => [one.key, one]));
      for (const one of open) if (!now.delete(one.key)) one.end = at;
      for (const [key, { text, past, about }] of now) this.bands.push({ kind: what, key, text, at, past, about });
    }
    if (off) for (const one of this.bands) one.end ??= Math.max(one.at, off);
    if (mark) this.marks.push({ at, kind, sandbox, node, ...mark });
    //: Invalidates the drawn metrics. Process exits and starts do not count, because they come in bursts.
    this.noted += Boolean(rows.sandboxes || rows.faults || rows.alerts || (mark && kind !== "process_exited"));
  }
}
