// The pictures from before and after an excerpt of a deployment. There is none in between: it has no global state.
import { html } from "../shared/elements.js";
import { pictureRows, pictureShape } from "./picture.js";

/** @param {import("./run.js").Clip} clip */
export function clipPictures({ pictures }) {
  const shape = pictureShape(
    pictures.map(([, grid]) => grid),
    [],
  );
  const drawn = pictures.map(([title, grid]) => {
    const [heading, ...rows] = pictureRows(grid, { shape, lanes: null, large: false });
    heading.firstElementChild?.replaceChildren(html("b", {}, title));
    const attributes = {
      class: `picture ${grid.alarm ? "alarm" : ""}`,
      role: "img",
      "aria-label": [title, ...grid.text].join(". "),
    };
    return html("div", attributes, heading, ...rows);
  });
  return html(
    "div",
    { class: "clip-pictures", tabindex: 0, role: "group", "aria-label": "The members' reports" },
    ...drawn,
  );
}
