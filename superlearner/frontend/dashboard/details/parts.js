// Small elements that several parts of the panel use.
import { html } from "../../shared/elements.js";

/** @param {string} [text] */
export const note = (text) => (text ? html("p", { class: "soft" }, text) : "");

/** Labelled values; empty ones are left out. @param {[string, string][]} rows */
export function facts(rows) {
  const filled = rows.filter(([, text]) => text);
  return html("dl", {}, ...filled.flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]));
}
