// The metrics of nodes and sandboxes, in the order of `superlearner.core.health.samples`.
// @ts-nocheck

const IDLE = [0, 0, null, null, null, 0, 0, 0];

export class Samples {
  constructor(samples = []) {
    //: Seconds for which a sample stays valid unless a newer one arrives: three sampling intervals.
    this.hold = 6;
    this.count = 0;
    //: Whether version 0.1 recorded them, which had no percentiles.
    this.slowestOnly = false;
    //: The time of the first sample.
    this.start = Infinity;
    this.of = { node: new Map(), sandbox: new Map() };
    for (const sample of samples) this.add(sample);
  }

  add([at, node, figures, sandboxes]) {
    const own = this.thing("node", node);
    if (at <= own.at.at(-1)) return; // a duplicate
    const gaps = own.at.slice(-9).map((one, i, all) => (all[i + 1] ?? at) - one).sort((a, b) => a - b);
    if (gaps.length > 2) this.hold = Math.max(1, 3 * gaps[gaps.length >> 1]);
    this.put(own, at, figures);
    for (const [id, row] of Object.entries(sandboxes)) {
      const one = this.thing("sandbox", id), before = one.rows.at(-1);
      if (at <= one.at.at(-1)) continue; // it has migrated, and its new node has reported first
      if (row.length > 1) this.slowestOnly = row.length === 4;
      const same = row.length === 1 && before && before[0] === row[0] && before[1] === 0 && before[2] === 0 && !before[8];
      this.put(one, at, same ? before : row.length === 1 ? [...row, ...IDLE] : row);
    }
    this.count += 1;
    this.start = Math.min(this.start, at);
  }
  thing(kind, name) {
    if (!this.of[kind].has(name)) this.of[kind].set(name, { at: [], rows: [] });
    return this.of[kind].get(name);
  }
  put(thing, at, row) {
    thing.at.push(at);
    thing.rows.push(row);
  }
  /** Record that a node or sandbox has stopped, so that its last sample is no longer valid. */
  end(kind, name, at) {
    const thing = this.of[kind].get(name), place = thing && this.after(thing, at);
    if (!thing || thing.at[place - 1] === at) return;
    thing.at.splice(place, 0, at);
    thing.rows.splice(place, 0, []);
  }
  /** Discard the samples before a time. */
  forget(before) {
    for (const things of Object.values(this.of)) for (const [name, thing] of things) {
      const old = this.after(thing, before);
      if (old === thing.at.length) things.delete(name);
      else if (old > 100) for (const list of [thing.at, thing.rows]) list.splice(0, old);
    }
  }

  /** The index of the first sample after a time. */
  after({ at }, time) {
    let low = 0, high = at.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (at[middle] <= time) low = middle + 1; else high = middle;
    }
    return low;
  }
  /** A metric's value at a time; null if there is no valid sample. */
  figure(kind, name, place, time) {
    const thing = this.of[kind].get(name), i = thing ? this.after(thing, time) - 1 : -1;
    return i < 0 || time - thing.at[i] > this.hold ? null : thing.rows[i][place] ?? null;
  }
  /** The maximum in each of `count` intervals; NaN where there is no sample. */
  steps(kind, name, place, from, step, count) {
    const values = new Float64Array(count).fill(NaN), { at, rows } = this.of[kind].get(name);
    for (let i = Math.max(0, this.after(this.of[kind].get(name), from) - 1); i < at.length; i++) {
      const first = Math.floor((at[i] - from) / step), value = rows[i][place];
      if (first >= count) break;
      if (value === null || value === undefined) continue;
      const end = Math.min(at[i + 1] ?? Infinity, at[i] + this.hold), last = Math.max(first, Math.ceil((end - from) / step) - 1);
      for (let n = Math.max(0, first); n <= last && n < count; n++) if (!(values[n] >= value)) values[n] = value;
    }
    return values;
  }

  csv() {
    const quote = text => /[",\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text, lines = [];
    for (const [kind, things] of Object.entries(this.of)) for (const [name, { at, rows }] of things) at.forEach((time, i) => {
      if (!rows[i].length) return;
      const [a, b, c, d] = rows[i], figures = kind === "node" ? [a, b, c, d, "", ""] : [b, a, "", "", c, d];
      lines.push([time, kind, quote(name), ...figures.map(one => one ?? ""), new Date(time * 1000).toISOString()].join(","));
    });
    return `at,kind,name,cpu,memory,network,delay,calls,latency,utc\n${lines.join("\n")}\n`;
  }
}
