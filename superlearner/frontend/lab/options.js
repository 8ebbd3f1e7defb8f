// Makes the options of a question one radio group. ipywidgets draws radio buttons that are not connected: each is a
// tab stop, and neither the arrow keys nor a screen reader know of the others.
import { closest } from "../shared/elements.js";

/** @type {Record<string, number>} */
const ARROWS = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 };
let groups = 0;

/** @param {KeyboardEvent} event */
function onKey(event) {
  const { currentTarget: group, target: radio } = event;
  if (!(group instanceof HTMLElement && radio instanceof HTMLInputElement)) return;
  if (event.shiftKey || event.ctrlKey || event.altKey || event.metaKey) return;
  const step = ARROWS[event.key];
  if (!step && event.key !== "Enter") return;
  // Otherwise JupyterLab would move to another cell, or edit this one.
  event.stopPropagation();
  event.preventDefault();
  const radios = [...group.querySelectorAll("input")];
  const next = radios.at((radios.indexOf(radio) + (step ?? 0)) % radios.length);
  next?.focus();
  // Passing over an answer must not submit it.
  if (!(step && group.closest(".sl-judged"))) next?.click();
}

/** A choice that no kernel receives must not look chosen. @param {Event} event */
function refuseWithoutKernel(event) {
  if (!closest(event, ".jupyter-widgets-disconnected")) return;
  event.preventDefault();
  event.stopPropagation();
}

/** @param {Element} question */
function connect(question) {
  question.querySelector(".sl-said")?.setAttribute("aria-live", "polite");
  const asked = question.querySelector(".sl-asked b")?.textContent;
  const group = question.querySelector(".widget-radio-box");
  if (!(asked && group instanceof HTMLElement && group.querySelector("input:not([name])"))) return;
  const name = `sl-options-${++groups}`;
  for (const radio of group.querySelectorAll("input")) radio.name = name;
  group.setAttribute("role", "radiogroup");
  group.setAttribute("aria-label", asked);
  group.addEventListener("keydown", onKey);
  group.addEventListener("click", refuseWithoutKernel, { capture: true });
}

/**
 * Connect the options in an output as they appear. Its widgets are drawn in any order, and get their classes later.
 * @param {Element} output
 */
export function connectOptions(output) {
  const observer = new MutationObserver(() => {
    for (const question of output.querySelectorAll(".sl-choices")) connect(question);
  });
  observer.observe(output, { subtree: true, childList: true, attributeFilter: ["class"] });
}
