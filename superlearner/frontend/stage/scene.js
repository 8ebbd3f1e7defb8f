// The stage in a page. `cluster.js` describes the picture of one moment; this keeps its height and its focus steady.
import { html } from "../shared/elements.js";
import { clusterPicture } from "./cluster.js";
import { patch } from "./patch.js";

/** @import { State } from "../generated/stage.js" */
/** @import { View } from "./types.js" */

/** Milliseconds before the stage shrinks to the height that it needs. */
const KEEP = 10_000;

export class Scene {
  constructor() {
    this.picture = html("div");
    this.element = html(
      "div",
      { class: "stage", role: "group", "aria-label": "Nodes, their sandboxes and processes" },
      this.picture,
    );
    /** The width and the reader's choices, after a change of which the stage shrinks immediately. */
    this.layout = "";
    this.reserved = 0;
    this.timer = 0;
    new ResizeObserver(([{ contentRect }]) => this.reserve(contentRect.height)).observe(this.picture);
  }

  /**
   * @param {State} state
   * @param {View} view
   */
  draw(state, view) {
    if (!view.width) return;
    const layout = JSON.stringify([view.width, view.whole]);
    if (layout !== this.layout) this.setHeight(0);
    this.layout = layout;

    const focused = this.picture.querySelector(":focus")?.getAttribute("data-thing");
    patch(this.picture, clusterPicture(state, view));
    if (view.chosen === undefined) return;
    this.placeTabStop();
    // A failover or a partition draws the same thing in another place.
    if (focused && !this.picture.querySelector(":focus")) {
      const same = this.find(`[data-thing="${CSS.escape(focused)}"]`) ?? this.find('[tabindex="0"]');
      same?.focus({ preventScroll: true });
    }
  }

  /** @type {(selector: string) => HTMLElement | null} */
  find = (selector) => this.picture.querySelector(selector);

  /** Put the only tab stop on the selection, or else on the first node. */
  placeTabStop() {
    const before = this.find('[tabindex="0"]');
    const stop = this.find(".chosen") ?? this.find(".selected > .thing") ?? this.find(".thing");
    if (stop === before) return;
    before?.setAttribute("tabindex", "-1");
    stop?.setAttribute("tabindex", "0");
  }

  /** Keep the greatest height for a while, so that what is below does not jump. @param {number} needed */
  reserve(needed) {
    clearTimeout(this.timer);
    if (needed >= this.reserved) return this.setHeight(needed);
    this.timer = window.setTimeout(() => {
      const isPointedAt =
        this.element.closest(".sl-stage")?.matches(":hover") && !this.element.matches(":hover");
      if (isPointedAt) this.reserve(needed);
      else this.setHeight(needed);
    }, KEEP);
  }

  /** @param {number} height */
  setHeight(height) {
    this.reserved = height;
    this.element.style.minHeight = `${height}px`;
  }
}
