import { isOutdated } from "../shared/elements.js";

/**
 * Replace an element's children if the data that they show has changed. The focus passes to the new element with the
 * same `data-focus`, or else to the nearest focusable ancestor.
 * @param {HTMLElement} element
 * @param {unknown} data
 * @param {() => (Node | string)[]} build
 */
export function refill(element, data, build) {
  if (!isOutdated(element, data)) return;
  const focused = document.activeElement;
  const hadFocus = focused !== element && element.contains(focused);
  element.replaceChildren(...build());
  if (!hadFocus) return;
  const name = CSS.escape(focused?.getAttribute("data-focus") ?? "");
  const successor = element.querySelector(`[data-focus="${name}"]`) ?? element.closest("[tabindex]");
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}
