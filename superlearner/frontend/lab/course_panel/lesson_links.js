// A link to a lesson, such as "Next lesson", is saved with its notebook. This makes it lead to the current copy.
import { closest } from "../../shared/elements.js";

/**
 * Call `open` in place of following a link in a notebook, if it leads to a lesson.
 * @param {any} rendermime JupyterLab's registry of renderers.
 * @param {(path: string) => string | undefined} lessonAt Returns the lesson that a link to this path means.
 * @param {(lesson: string, fragment: string) => void} open
 */
export function followLessonLinks(rendermime, lessonAt, open) {
  /** @type {WeakMap<Element, [path: string, fragment: string]>} Outside widgets, JupyterLab replaces the address. */
  const targets = new WeakMap();
  const { linkHandler } = rendermime;
  const handleLink = linkHandler.handleLink.bind(linkHandler);
  linkHandler.handleLink = (/** @type {Element} */ link, /** @type {string} */ path, fragment = "") => {
    targets.set(link, [path, fragment]);
    handleLink(link, path, fragment);
  };

  const onClick = (/** @type {MouseEvent} */ event) => {
    const link = closest(event, ".jp-Notebook a");
    // The links to a fresh copy and to an update mean exactly that file.
    if (!link || link.closest(".sl-reset")) return;
    const [path, fragment] = targets.get(link) ?? [link.getAttribute("href") ?? "", ""];
    if (URL.canParse(path)) return; // another site
    const named = link.getAttribute("data-lesson");
    const lesson = lessonAt(named ? `${named}.ipynb` : path);
    if (!lesson) return;
    event.preventDefault();
    event.stopPropagation();
    open(lesson, fragment);
  };
  document.addEventListener("click", onClick, { capture: true });
}
