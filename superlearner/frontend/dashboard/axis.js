// The time axis: one lane for each node, showing when it was up and what happened on it.
// @ts-nocheck
import { inOrder } from "../stage/state.js";

const cross = (x, y) => `M${x - 3.5} ${y - 3.5}l7 7m0-7l-7 7`;
const shorten = (text, width) => text.length > width ? `${text.slice(0, Math.max(1, width - 1))}…` : text;

/** Keeps one SVG element for each key, and reuses it in the next redraw. */
class Sheet {
  constructor(svg) { this.svg = svg; this.kept = new Map(); }
  begin() { this.used = new Set(); }
  put(key, tag, attributes, text, parent = this.svg) {
    let element = this.kept.get(key);
    if (!element) {
      element = document.createElementNS("http://www.w3.org/2000/svg", tag);
      this.kept.set(key, parent.appendChild(element));
    }
    this.used.add(key);
    for (const [name, value] of Object.entries(attributes))
      if (element.getAttribute(name) !== String(value)) element.setAttribute(name, value);
    if (text !== undefined && element.textContent !== text) element.textContent = text;
    return element;
  }
  end() {
    for (const [key, element] of this.kept)
      if (!this.used.has(key)) { element.remove(); this.kept.delete(key); }
  }
}
import { concerning } from "./keys.js";

const STEPS = [.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 21600, 86400];
export const clock = (at, step = 1) => {
  const day = new Date(at * 1000), text = day.toLocaleTimeString("en-GB");
  return step >= 60 ? text.slice(0, 5) : step >= 1 ? text : `${text}.${String(day.getMilliseconds()).padStart(3, "0")}`;
};

export class Axis {
  constructor(svg, id) { this.sheet = new Sheet(svg); this.svg = svg; this.id = id; }

  draw(run, state, view) {
    const { sheet } = this, { width } = view, gutter = width < 500 ? 74 : 90, from = view.to - view.span, scale = (width - gutter) / view.span;
    const x = at => gutter + (at - from) * scale, clip = at => Math.max(gutter, Math.min(width, x(at)));
    const inside = (a, b = a) => b >= from && a <= view.to;
    // A node that has left keeps its lane while any of its uptime is in view.
    const lived = name => run.lives[name].some(({ at, value }, i, all) => !["down", "gone"].includes(value) && inside(at, all[i + 1]?.at ?? view.last));
    const all = [...new Set([...Object.keys(state.nodes), ...Object.keys(run.lives).filter(lived)])].sort(inOrder);
    const concerns = concerning(view.chosen, run);
    const names = all.length > 8 ? all.filter(node => concerns({ node })) : all;
    const strip = names.length > 8 ? 14 : 22, bottom = 18 + names.length * strip;
    Object.assign(this, { from, scale, gutter, width });
    sheet.begin();
    sheet.put("defs", "defs", {}).innerHTML ||= `<pattern id="${this.id}-time" width="6" height="6" patternUnits="userSpaceOnUse"
      patternTransform="rotate(45)"><path d="M0 0V6" stroke="var(--line)" opacity=".7"/></pattern>`;
    const ruler = sheet.put("ruler", "rect", { class: "ruler", x: gutter, y: 0, width: width - gutter, height: 14, rx: 2 });
    sheet.put("zoom", "title", {}, "Drag along the time axis to zoom", ruler);
    // Fixed layers keep new elements from covering old ones: bars are at the back, and labels in front.
    const [back, way, front, top] = ["back", "way", "front", "top"].map(name => sheet.put(name, "g", {}));
    Object.assign(this, { back, way, front });
    const step = STEPS.find(one => one * scale > (one < 1 ? 100 : 74)) ?? 86400;
    const half = clock(from, step).length * 2.8;
    for (let t = Math.ceil(from / step) * step; t <= view.to; t += step)
      if (x(t) > gutter + half && x(t) < width - half)
        sheet.put(`tick ${t.toFixed(3)}`, "text", { class: "small soft middle", x: x(t), y: 11 }, clock(t, step));
    const taken = [], label = (key, left, y, text) => { // omitted if it would overlap another label
      const long = text.length * 6.4;
      if (left + long > width) left -= long + 18;
      if (left < gutter || taken.some(one => Math.abs(one.y - y) < 11 && left < one.right && left + long + 12 > one.left)) return;
      taken.push({ left, right: left + long + 12, y });
      sheet.put(key, "text", { class: "small halo", x: left, y }, text, front);
    };
    names.forEach((name, i) => this.strip(name, run, { clip, inside, to: view.last, y: 18 + i * strip, high: strip }));
    // Of the process exits on one node within 8 pixels, only the first gets a cross.
    const seen = new Set(), apart = ({ at, kind, nodes: [name] }) => {
      const place = `${name} ${Math.floor(at * scale / 8)}`;
      return kind !== "process_exited" || (!seen.has(place) && seen.add(place));
    };
    const marks = run.marks.filter(mark => inside(mark.at) && concerns(mark) && apart(mark)).flatMap(({ nodes, ...mark }) => nodes
      .map(name => ({ ...mark, name, y: 18 + names.indexOf(name) * strip + strip / 2 })).filter(({ name }) => names.includes(name)));
    const crossed = (left, y) => taken.some(one => one.y === y && Math.abs(one.left - left) < 8); // that spot already has a cross
    for (const { at, name, end, y } of marks) if (end && !crossed(x(at) - 6, y + 4)) {
      sheet.put(`mark ${at} ${name}`, "path", { class: "sign", d: cross(x(at), y) }, undefined, front);
      taken.push({ left: x(at) - 6, right: x(at) + 6, y: y + 4 });
    }
    this.home(run, view, names, { clip, inside, strip, label });
    if (strip > 14) for (const { at, name, end, word, y } of marks) label(`word ${at} ${name}`, x(at) + (end ? 7 : 2), y + 4, word);
    const later = { x: clip(view.at), y: 14, width: Math.max(0, width - clip(view.at)), height: bottom - 14 };
    if (view.mode !== "live") sheet.put("later", "rect", { class: "later", ...later }, undefined, top);
    const at = Math.min(clip(view.at), width - 1);
    sheet.put("now", "path", { class: "now", d: `M${at} 14V${bottom}` }, undefined, top);
    sheet.put("head", "path", { class: "now-head", d: `M${at - 5} 12h10l-5 6z` }, undefined, top);
    if (view.range) {
      const [start, end] = view.range.map(clip).sort((a, b) => a - b);
      sheet.put("range", "rect", { class: "range", x: start, y: 0, width: end - start, height: bottom }, undefined, top);
    }
    sheet.end();
    this.svg.setAttribute("height", bottom);
  }

  strip(name, run, { clip, inside, to, y, high }) {
    const { sheet } = this, lives = run.lives[name] ?? [];
    sheet.put(`strip ${name}`, "text", { x: 0, y: y + high / 2 + 4 }, shorten(name, 12));
    lives.forEach(({ at, value }, i) => {
      const end = lives[i + 1]?.at ?? to;
      if (!inside(at, end) || ["down", "gone"].includes(value)) return;
      const bar = { x: clip(at), y: y + 2, width: Math.max(0, clip(end) - clip(at)), height: high - 4 };
      const look = value === "frozen" ? { fill: `url(#${this.id}-time)` } : { class: "life" };
      sheet.put(`life ${name} ${at}`, "rect", { ...bar, ...look }, undefined, this.back);
    });
  }

  /** Draw the selected sandbox's path from node to node, as one line. */
  home(run, view, names, { clip, inside, strip, label }) {
    const homes = run.homes[view.chosen.split("/")[0]] ?? [], level = node => 18 + names.indexOf(node) * strip + strip - 4;
    let d = "", broken = true;
    homes.forEach(({ at, value }, i) => {
      const end = homes[i + 1]?.at ?? view.last, [node, epoch] = value.split(" ");
      if (!value || !names.includes(node)) { broken = true; return; }
      if (!inside(at, end)) return;
      d += `${broken || !d ? "M" : "L"}${clip(at)} ${level(node)}H${clip(end)}`;
      broken = false;
      if (i && strip > 14 && inside(at)) label(`epoch ${at}`, clip(at) + 5, level(node) - 5.5, `epoch ${epoch}`);
    });
    this.sheet.put("home", "path", { class: "home", d }, undefined, this.way);
  }
}
