// A replay. It follows an experiment while it runs, holding each step long enough to be seen.
import { button, handleKey, html, setText } from "../shared/elements.js";
import { Stepper } from "../shared/stepper.js";
import { Scene } from "../stage/scene.js";
import { merged } from "../stage/state.js";
import { seatMaps } from "./seats.js";
import { Sequence } from "./sequence.js";

/**
 * @typedef {import("../stage/types.js").State} State
 * @typedef {import("./sequence.js").Step} Step
 * @typedef {object} View What `Storyboard.view` returns.
 * @property {string} title
 * @property {boolean} real
 * @property {string} note
 * @property {State} start
 * @property {string[]} lanes
 * @property {number} opened
 * @property {Step[]} steps
 * @property {boolean} [live] Whether the experiment is still running.
 * @property {boolean} [follow] Whether to play from the start without being asked.
 * @property {string} [violation] Why a check failed at the step `opened`.
 * @property {Record<string, Record<string, string>>} [predicted]
 */

/** Milliseconds for which following holds an ordinary step, and a failure. */
const HOLD = 300;
const HOLD_FAILURE = 900;
/** With more steps waiting than this, following speeds up. */
const BACKLOG = 8;
/** Pixels beyond which a node folds its sandboxes. */
const STAGE_HEIGHT = 364;

/**
 * The last step in which a sandbox or a caller takes part. Later ones only tidy up, as when a killed node rejoins.
 * @param {View} view
 */
function outcomeOf({ steps, lanes }) {
  const last = steps.findLastIndex(({ marks }) => marks.some(({ lane }) => lanes[lane] !== "cluster"));
  return last < 0 ? Math.max(0, steps.length - 1) : last;
}

/**
 * The step that answers the replay's question. Experiments begin alike, so one that names none rests on its outcome.
 * @param {View} view
 */
export function restingStep(view) {
  return view.opened || (view.follow ? outcomeOf(view) : 0);
}

export class Replay {
  /**
   * @param {View} view
   * @param {number} index The step at which it opens.
   */
  constructor(view, index) {
    this.view = view;
    this.index = index;
    /** Whether playing keeps up with the experiment, instead of leaving time to read. */
    this.follows = false;
    /** @type {(() => void) | null} */
    this.onFirstDraw = null;
    /** @type {State[]} */
    this.states = [];
    this.width = 0;
    this.grewAt = performance.now();

    /** @type {Stepper} */
    this.stepper = new Stepper(this);
    this.textButton = button("Text", () => this.toggleText());
    this.textButton.setAttribute("aria-expanded", "false");
    this.caption = html("span", { class: "caption soft" });
    this.origin = html("span", { class: "origin soft" });
    this.sentence = html("p", { class: "sentence" });
    this.violation = html("p", { class: "violated" });
    this.status = html("div", { class: "status", role: "status" }, this.violation, this.sentence);
    this.note = html("p", { class: "note" });
    this.transcript = html("ol", { class: "transcript", hidden: "", tabindex: 0, "aria-label": "All steps" });
    this.scene = new Scene();
    this.nodes = html("div", { class: "nodes" }, this.scene.element);
    this.sequence = new Sequence((index) => this.stepper.go(index));
    this.seats = html("div", { class: "seat-maps" });
    const controls = [
      ...this.stepper.buttons,
      this.stepper.position,
      this.caption,
      this.origin,
      this.textButton,
    ];
    this.root = html(
      "section",
      { class: "sl-viewer sl-stage sl-replay", "aria-label": "Replay", tabindex: -1 },
      html("div", { class: "controls" }, ...controls),
      this.status,
      this.nodes,
      this.sequence.element,
      this.seats,
      this.note,
      this.transcript,
    );
    this.root.addEventListener("keydown", (event) => handleKey(event, this.stepper.keys));
    this.observer = new ResizeObserver(() => requestAnimationFrame(() => this.layOut()));
    this.observer.observe(this.root);
    this.update(view);
  }

  get last() {
    return Math.max(0, this.view.steps.length - 1);
  }

  get isAtStart() {
    return this.index === 0;
  }

  get isAtEnd() {
    return this.index >= this.destination;
  }

  /** Following a finished experiment stops at its resting step. */
  get destination() {
    return this.mode === "follow" && !this.isGrowing ? restingStep(this.view) : this.last;
  }

  get isGrowing() {
    return Boolean(this.view.live);
  }

  get mode() {
    if (!this.stepper.isPlaying) return "pause";
    return this.follows ? "follow" : "play";
  }

  /** @param {View} view */
  update(view) {
    if (view.steps.at(-1)?.at !== this.view.steps.at(-1)?.at) this.grewAt = performance.now();
    this.view = view;
    this.index = Math.min(this.index, this.destination);
    let state = view.start;
    this.states = view.steps.map((step) => {
      state = merged(state, step);
      return state;
    });
    this.transcript.replaceChildren(...view.steps.map(({ text }) => html("li", {}, text)));
    this.layOut();
  }

  layOut() {
    this.width = this.nodes.clientWidth;
    if (!this.width) return;
    const { lanes, steps, violation, opened } = this.view;
    this.sequence.draw(lanes, steps, violation ? opened : -1, this.isGrowing ? 0 : restingStep(this.view));
    this.draw();
    this.onFirstDraw?.();
    this.onFirstDraw = null;
  }

  /** @param {number} index */
  select(index) {
    this.index = Math.max(0, Math.min(this.last, index));
    this.draw();
  }

  /** @param {number} direction */
  neighbour(direction) {
    return this.index + direction;
  }

  beginPlaying() {
    this.follows = this.isGrowing;
    const isAtRest = this.index > 0 && this.index === restingStep(this.view);
    if (this.follows) this.draw();
    else this.select(isAtRest || this.index >= outcomeOf(this.view) ? 0 : this.index + 1);
  }

  toggleText() {
    this.textButton.setAttribute("aria-expanded", String(!this.transcript.toggleAttribute("hidden")));
  }

  /** Milliseconds for which the current step stays. */
  hold() {
    const { index, mode } = this;
    const step = this.view.steps[index];
    if (!step) return 0;
    if (mode === "play") return 700 + 25 * step.text.length;
    const hold = step.marks.some(({ bad }) => bad) ? HOLD_FAILURE : HOLD;
    return hold * Math.min(1, BACKLOG / (this.last - index));
  }

  refresh() {
    const isCountingDown = Object.values(this.states[this.index]?.nodes ?? {}).some(({ lease }) => lease);
    if (isCountingDown || !this.stepper.isPlaying) this.draw();
  }

  draw() {
    const { view, width } = this;
    if (!width) return;
    const { index, mode } = this;
    const step = view.steps[index];
    const state = this.states[index] ?? view.start;
    const waiting = view.live && view.real && mode === "follow" && index === this.last;
    const now = (step?.at ?? 0) + (waiting ? (performance.now() - this.grewAt) / 1000 : 0);
    const marks = index >= restingStep(view) ? view.predicted : undefined;
    this.scene.draw(state, { width, now, marks, height: STAGE_HEIGHT });
    this.sequence.select(index);
    this.seats.replaceChildren(...seatMaps(step?.seats ?? []));

    const elapsed = (step?.at ?? 0) - (view.steps[0]?.at ?? 0);
    const violated = Boolean(view.violation) && index === view.opened;
    const faults = state.faults.map(({ text }) => `▲ ${text}`).join(" ");
    this.root.dataset.mode = view.live ? "live" : mode;
    this.status.setAttribute("aria-live", mode === "follow" ? "off" : "polite");
    setText(this.sentence, step?.text ?? (view.live ? "Waiting for the first event…" : "Nothing happened."));
    this.stepper.draw(step ? `Step ${index + 1} of ${view.steps.length} · ${elapsed.toFixed(2)} s` : "");
    this.caption.title = [view.title, faults].filter(Boolean).join(" ");
    setText(this.violation, violated ? `✕ ${view.violation}` : "");
    setText(this.caption, this.caption.title);
    setText(this.origin, `${view.live ? "live" : "replay"}, ${view.real ? "real" : "simulated"}`);
    setText(this.note, view.note);
  }

  close() {
    this.stepper.close();
    this.observer.disconnect();
  }
}
