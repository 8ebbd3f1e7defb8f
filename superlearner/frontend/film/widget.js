// A deployed protocol as a widget.
import { withHeartbeat } from "../shared/heartbeat.js";
import { initialize } from "../shared/stream.js";
import { FilmView, SceneView } from "./film.js";

/** @import { Screen, ShownAction } from "../generated/film.js" */

/**
 * Name each fault button after its tooltip, which includes the member. ipywidgets has no option for that.
 * @param {Element | null} scene
 */
function nameButtons(scene) {
  for (const button of scene?.querySelectorAll(".sl-members button") ?? []) {
    button.ariaLabel = button.getAttribute("title");
  }
}

/** Create the widget of one model. */
export default function filmWidget() {
  /** After a run the panel is rendered again, because its saved output changes. That drops the keyboard focus. */
  let hadFocus = false;

  const render = withHeartbeat(({ model, el }) => {
    const live = new SceneView();
    let shown = live;
    /** Tell the kernel which action "Watch again" means. @param {number} action */
    const report = (action) => {
      try {
        model.send(/** @satisfies {ShownAction} */ ({ action }));
      } catch {
        // JupyterLab throws once the kernel has restarted; the replay works without it.
      }
    };
    const draw = () => {
      /** @type {Screen} */
      const { scene, film } = JSON.parse(model.get("view") ?? "{}");
      if (scene && el.isConnected) hadFocus = Boolean(el.closest(".sl-live:focus-within"));
      shown.close();
      shown = film ? new FilmView(film, report) : live;
      if (scene) live.draw(scene);
      if (shown.root.parentNode !== el) el.replaceChildren(shown.root);
    };
    const buttons = new MutationObserver(() => nameButtons(el.closest(".sl-scene")));
    const attachment = new ResizeObserver(() => {
      const scene = el.closest(".sl-scene");
      nameButtons(scene);
      if (scene) buttons.observe(scene, { subtree: true, childList: true, attributeFilter: ["title"] });
      if (!hadFocus || document.activeElement !== document.body) return;
      el.closest(".sl-live")?.querySelector("button")?.focus({ preventScroll: true });
    });
    attachment.observe(el);
    model.on("change:view", draw);
    draw();
    return () => {
      shown.close();
      attachment.disconnect();
      buttons.disconnect();
      model.off("change:view", draw);
    };
  });
  return { initialize, render };
}
