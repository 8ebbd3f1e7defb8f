// The pictures from before and after an excerpt of a deployment. There is none in between: it has no global state.
import { button, html } from "../shared/elements.js";
import { pictureLegend, pictureRows, pictureShape } from "./picture.js";

/** @import { ClipView } from "../generated/debugger.js" */

/**
 * One picture at a time, so that it has the room of the live one. The last comes first: it shows what was replaced.
 * @param {ClipView} clip
 */
export function clipPictures({ pictures }) {
  const shape = pictureShape(
    pictures.map(([, grid]) => grid),
    [],
  );
  const picture = html("div", { class: "picture", role: "img", tabindex: 0 });
  const legend = html("div", { class: "legend" });
  const buttons = pictures.map(([title], index) => button(title, () => show(index)));

  /** @param {number} shown */
  function show(shown) {
    const [title, grid] = pictures[shown];
    picture.replaceChildren(...pictureRows(grid, { shape, lanes: null, large: false }));
    picture.classList.toggle("alarm", grid.alarm);
    picture.ariaLabel = [title, ...grid.text].join(". ");
    legend.replaceChildren(...pictureLegend(grid));
    for (const [index, each] of buttons.entries()) each.ariaPressed = String(index === shown);
  }

  show(pictures.length - 1);
  return html(
    "div",
    {
      class: `clip-pictures ${shape.pinned ? "has-pins" : ""}`,
      role: "group",
      "aria-label": "The members' reports",
    },
    picture,
    html("div", { class: "clip-key" }, html("div", { class: "clip-moments" }, ...buttons), legend),
  );
}
