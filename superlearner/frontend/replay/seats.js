// The seat map of a replay.
import { html } from "../shared/elements.js";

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

/** @param {import("../generated/replay.js").HallSeats[]} halls */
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
