// A deployed protocol: the picture of its members' reports, live or as a replay.
import { pictureLegend, pictureRows, pictureShape } from "../debugger/picture.js";
import { handleKey, html, setText } from "../shared/elements.js";
import { Stepper } from "../shared/stepper.js";

/** @import { Replay, Scene } from "../generated/film.js" */

const NOTE = "Each row is its member's latest report, so rows are from different instants.";
/** Milliseconds for which playing stays at a scene, at most. */
const LONGEST_HOLD = 1500;

export class SceneView {
  constructor() {
    this.caption = html("p", { class: "action", role: "status" });
    this.picture = html("div", { class: "picture", role: "img", tabindex: 0 });
    this.legend = html("div", { class: "legend" });
    this.requests = html("p", { class: "requests" });
    this.note = html("p", { class: "note" });
    this.root = html(
      "div",
      { class: "sl-viewer sl-stage sl-replay sl-debugger sl-film" },
      this.caption,
      html("div", { class: "protocol-scene" }, this.picture),
      html("div", { class: "below" }, this.legend, this.requests, this.note),
    );
  }

  /** @param {Scene} scene */
  draw({ caption, grid, statuses, requests, remark }) {
    const [heading, ...rows] = pictureRows(grid, {
      shape: pictureShape([grid], []),
      lanes: null,
      large: false,
    });
    const spoken = [...grid.text];
    for (const [number, { label }] of grid.rows.entries()) {
      if (!Object.hasOwn(statuses, label)) continue;
      const [words, isOld] = statuses[label];
      rows[number].classList.toggle("old", isOld);
      if (!words) continue;
      rows[number].firstElementChild?.append(html("small", { class: "condition", title: words }, words));
      spoken[number] += ` (${words})`;
    }
    this.picture.replaceChildren(heading, ...rows);
    this.picture.classList.toggle("alarm", grid.alarm);
    this.picture.setAttribute("aria-label", spoken.join(". "));
    this.legend.replaceChildren(...pictureLegend(grid));
    this.requests.replaceChildren(...requests.map((text) => html("span", { title: text }, text)));
    this.caption.title = caption;
    setText(this.caption, caption);
    setText(this.note, `${NOTE} ${remark}`);
  }

  close() {}
}

export class FilmView extends SceneView {
  /**
   * @param {Replay} film
   * @param {(action: number) => void} [onAction] Called with the number of each action that it comes to show.
   */
  constructor(film, onAction) {
    super();
    this.onAction = onAction;
    this.action = -1;
    this.film = film;
    this.index = film.opened;
    /** @type {Stepper} */
    this.stepper = new Stepper(this, "The arrow keys also go from action to action");
    this.slider = html("input", { type: "range", max: film.scenes.length - 1, "aria-label": "Time" });
    this.slider.addEventListener("input", () => this.stepper.go(this.slider.valueAsNumber));
    this.root.addEventListener("keydown", (event) =>
      handleKey(event, event.target === this.slider ? {} : this.stepper.keys),
    );
    this.root.prepend(
      html("p", { class: "summary" }, html("b", {}, film.title), film.result && `\n${film.result}`),
      html("div", { class: "controls" }, ...this.stepper.buttons, this.slider, this.stepper.position),
    );
    this.layOut();
  }

  get isAtStart() {
    return this.index === 0;
  }

  get isAtEnd() {
    return this.index === this.film.scenes.length - 1;
  }

  /** @param {number} index */
  select(index) {
    this.index = Math.max(0, Math.min(index, this.film.scenes.length - 1));
    this.layOut();
  }

  /** Playing shows every scene; the buttons go by action. @type {(direction: number) => number} */
  neighbour(direction) {
    const { stops } = this.film;
    if (this.stepper.isPlaying) return this.index + direction;
    if (direction > 0) return stops.find((stop) => stop > this.index) ?? this.index;
    return stops.findLast((stop) => stop < this.index) ?? 0;
  }

  beginPlaying() {
    if (this.isAtEnd) this.select(0);
  }

  hold() {
    const [now, next] = this.film.scenes.slice(this.index);
    return Math.min(LONGEST_HOLD, 1000 * (next.at - now.at));
  }

  layOut() {
    const scene = this.film.scenes[this.index];
    const time = `${scene.at.toFixed(1)} s`;
    this.draw(scene);
    if (scene.action !== this.action) this.onAction?.(scene.action);
    this.action = scene.action;
    this.slider.value = String(this.index);
    this.slider.setAttribute("aria-valuetext", time);
    this.stepper.draw(`Replay, at ${time}`);
  }

  close() {
    this.stepper.close();
  }
}
