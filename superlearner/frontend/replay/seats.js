// The seat map of a replay.
import { html } from "../shared/elements.js";

/**
 * @typedef {object} Hall
 * @property {string} name
 * @property {number} first The number of the first seat that is drawn.
 * @property {number[]} tickets How many customers were given each seat.
 * @property {number[]} [unconfirmed] The seats that were sold, but for which nobody has a ticket.
 * @property {string} text The same in words.
 */

/**
 * @param {number} number
 * @param {number} tickets
 * @param {number[]} unconfirmed
 */
function seat(number, tickets, unconfirmed) {
  if (unconfirmed.includes(number)) return html("span", { class: "seat unconfirmed" }, `${number} ?`);
  if (tickets > 1) return html("span", { class: "seat oversold" }, `${number} ×${tickets}`);
  return html("span", { class: tickets ? "seat sold" : "seat" }, String(number));
}

/** @param {Hall[]} halls */
export function seatMaps(halls) {
  return halls.map(({ name, first, tickets, unconfirmed = [], text }) =>
    html(
      "div",
      { class: "seat-map" },
      html(
        "b",
        {},
        halls.length > 1 ? `What the customers of ${name} were told` : "What the customers were told",
      ),
      html(
        "span",
        { class: "seat-row", "aria-hidden": "true" },
        ...tickets.map((count, index) => seat(first + index, count, unconfirmed)),
      ),
      html("span", { class: "seat-text" }, text),
    ),
  );
}
