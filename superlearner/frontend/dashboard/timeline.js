// The time axis, on which the reader seeks and zooms.
import { closest, html, svg } from "../shared/elements.js";
import { Axis, clock } from "./axis.js";
import { lasting } from "./units.js";

/** @import { Playback } from "./playback.js" */

/** In pixels: a shorter drag counts as a click, and the cursor snaps to an event that is nearer. */
const CLICK = 5;
const SNAP = 4;

export class Timeline {
  /**
   * @param {string} id
   * @param {Playback} playback
   * @param {() => void} redraw
   */
  constructor(id, playback, redraw) {
    this.playback = playback;
    this.redraw = redraw;
    /** @type {number[] | null} The time range that is being dragged. */
    this.range = null;
    this.canvas = svg("svg", { "aria-hidden": true });
    this.axis = /** @type {Axis & Record<"from" | "scale" | "gutter" | "width", number>} */ (
      new Axis(this.canvas, id)
    );
    this.element = html(
      "div",
      {
        class: "time",
        role: "slider",
        tabindex: 0,
        "aria-label": "Time",
        "aria-keyshortcuts": "Plus - Escape",
      },
      this.canvas,
    );
    this.element.addEventListener("keydown", (event) => this.onKey(event));
    this.trackPointer(this.element);
  }

  /** The time that is shown, or the length of the dragged range. */
  get label() {
    const { playback, range } = this;
    if (range) return lasting(Math.abs(range[1] - range[0]));
    if (!playback.isLive) return clock(playback.at, 0.001);
    return playback.isLost ? "last known" : "live";
  }

  /**
   * @param {number} width
   * @param {string} chosen
   */
  draw(width, chosen) {
    const { run, state, mode, now, end, to, span, shown, beforeZoom } = this.playback;
    const view = { mode, at: now, last: end, to, span, range: this.range, width, chosen };
    this.axis.draw(run, state, view);

    const change = run.changes[shown - run.first - 1];
    const event = mode === "still" && change?.at === now && change.say;
    const description = [this.label, event, beforeZoom && `${lasting(span)} shown`];
    this.element.setAttribute("aria-valuemin", run.start.at.toFixed(3));
    this.element.setAttribute("aria-valuemax", Math.max(now, run.last.at).toFixed(3));
    this.element.setAttribute("aria-valuenow", now.toFixed(3));
    this.element.setAttribute("aria-valuetext", description.filter(Boolean).join(", "));
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const { playback } = this;
    const action = {
      ArrowRight: () => playback.step(1),
      ArrowLeft: () => playback.step(-1),
      " ": () => playback.toggle(),
      Enter: () => playback.toggle(),
      Home: () => playback.go(playback.run.begin),
      End: () => playback.goLive(),
      "+": () => playback.zoomBy(0.5),
      "=": () => playback.zoomBy(0.5),
      "-": () => playback.zoomBy(2),
      Escape: () => playback.zoomOut(),
    }[event.key];
    if (!action || event.ctrlKey || event.metaKey) return; // with those, + and - zoom the page
    action();
    event.preventDefault();
  }

  /** @param {Element & GlobalEventHandlers} area */
  trackPointer(area) {
    const { playback } = this;
    const clamped = (/** @type {PointerEvent} */ event) =>
      Math.min(this.timeAt(event), playback.to, playback.end);
    area.onpointerdown = (event) => {
      area.setPointerCapture(event.pointerId);
      if (event.shiftKey || closest(event, ".ruler")) this.range = [clamped(event), clamped(event)];
      else this.scrub(event);
    };
    area.onpointermove = (event) => {
      if (this.range) {
        this.range[1] = clamped(event);
        this.redraw();
      } else if (event.buttons) this.scrub(event);
    };
    area.onpointerup = (event) => {
      if (!this.range) return;
      const [from, to] = this.range.sort((a, b) => a - b);
      this.range = null;
      if ((to - from) * this.axis.scale < CLICK) this.scrub(event);
      else playback.zoom(from, to);
    };
    area.onpointercancel = () => {
      this.range = null;
      this.redraw();
    };
  }

  /** @param {PointerEvent} event */
  timeAt({ clientX }) {
    const { from, gutter, scale } = this.axis;
    return from + Math.max(0, clientX - this.canvas.getBoundingClientRect().left - gutter) / scale;
  }

  /** @param {PointerEvent} event */
  scrub(event) {
    const { playback } = this;
    const at = this.timeAt(event);
    if (!playback.hasEnded && at >= playback.end - playback.span * 0.01) return playback.goLive();
    const number = playback.run.numberAt(at);
    const near = [-1, 1]
      .map((direction) => playback.run.notable(number, direction))
      .find((change) => change && Math.abs(change.at - at) * this.axis.scale < SNAP);
    if (near) playback.go(near.at, near.n);
    else playback.seek(at);
  }
}
