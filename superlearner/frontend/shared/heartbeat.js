// Tells the kernel that a live view is on screen. Without heartbeats the kernel stops sending updates.
import { HEARTBEAT_TIMEOUT } from "../generated/stream_constants.js";

/** @import { Heartbeat } from "../generated/stream.js" */

/** Milliseconds. */
const HEARTBEAT_INTERVAL = (1000 * HEARTBEAT_TIMEOUT) / 3;
/** Milliseconds for which a view must stay on screen to count, so that scrolling past it sends nothing. */
const SETTLE = 1000;

/** @typedef {{model: any, el: HTMLElement}} WidgetContext */

/** @param {(context: WidgetContext) => () => void} draw A widget's `render`, which returns its clean-up function. */
export function withHeartbeat(draw) {
  return (/** @type {WidgetContext} */ context) => {
    const { model, el } = context;
    const cleanUp = draw(context);
    let onScreen = false;
    const beat = () => {
      if (!onScreen || document.hidden || !model.get("wants_heartbeat")) return;
      try {
        model.send(/** @satisfies {Heartbeat} */ ({ heartbeat: true }));
      } catch {
        // JupyterLab throws once the kernel has restarted; the view stays on screen, but nothing listens.
      }
    };
    const viewport = new IntersectionObserver((entries) => {
      onScreen = Boolean(entries.at(-1)?.isIntersecting);
      setTimeout(beat, SETTLE);
    });
    viewport.observe(el);
    const timer = setInterval(beat, HEARTBEAT_INTERVAL);
    document.addEventListener("visibilitychange", beat);
    return () => {
      onScreen = false;
      clearInterval(timer);
      viewport.disconnect();
      document.removeEventListener("visibilitychange", beat);
      cleanUp();
    };
  };
}
