// The bare stage as a widget; see `superlearner.views.widgets.picture`.
import { html } from "../shared/elements.js";
import { withHeartbeat } from "../shared/heartbeat.js";
import { initialize } from "../shared/stream.js";
import { Scene } from "./scene.js";

/** @import { PictureView } from "../generated/stage.js" */

/** Milliseconds between redraws, for leases, ages and waits. */
const TICK = 200;
/** The most seconds by which those advance without an update: a simulated clock may have stopped. */
const MAX_ADVANCE = 2.5;

/** @param {{model: any, el: HTMLElement}} context */
function render({ model, el }) {
  const scene = new Scene();
  const root = el.appendChild(html("div", { class: "sl-viewer sl-stage bare" }, scene.element));
  let clock = { at: 0, seen: 0 };
  const draw = () => {
    /** @type {Partial<PictureView>} Empty until the kernel has drawn. */
    const { state, live } = model.get("view");
    if (!state || document.hidden) return;
    const { at = 0 } = state;
    if (at !== clock.at) clock = { at, seen: performance.now() };
    const now = at + Math.min(MAX_ADVANCE, (performance.now() - clock.seen) / 1000);
    root.classList.toggle("past", !live || Boolean(model.get("past")));
    scene.draw(state, { width: root.clientWidth, now });
  };
  const timer = setInterval(draw, TICK);
  model.on("change:view", draw);
  draw();
  return () => {
    clearInterval(timer);
    model.off("change:view", draw);
  };
}

export default { initialize, render: withHeartbeat(render) };
