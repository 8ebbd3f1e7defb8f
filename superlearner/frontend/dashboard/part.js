// Shows the text of a view, and keeps it up to date.
import { withHeartbeat } from "../shared/heartbeat.js";
import { initialize } from "../shared/stream.js";

/** @import { TextView } from "../generated/stream.js" */

/** @param {{model: any, el: HTMLElement}} context */
function render({ model, el }) {
  const text = el.appendChild(document.createElement("pre"));
  text.style.color = "var(--jp-ui-font-color1)";
  const draw = () => text.replaceChildren(/** @type {TextView} */ (model.get("view")).text);
  model.on("change:view", draw);
  draw();
  return () => model.off("change:view", draw);
}

export default { initialize, render: withHeartbeat(render) };
