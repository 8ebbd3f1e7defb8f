// One legend for all of a dashboard's figures.
import { html } from "../shared/elements.js";
import { shortNames } from "../shared/names.js";

/** @typedef {{label: string, color: string, shape: string}} Entry */

/**
 * Merge the legends of plots whose labels are a name, and perhaps a quantity, as in "shop p99".
 * @param {Record<string, any>[]} plots Their properties.
 * @returns {Entry[] | null} Null if a colour has different meanings, as among the top lines of many sandboxes.
 */
export function sharedEntries(plots) {
  /** @type {Map<string, Entry>} */
  const merged = new Map();
  for (const { entries } of plots) {
    for (const [row, text] of entries.data.label.entries()) {
      const color = entries.data.color[row];
      const shape = entries.data.dash[row];
      const label = shape === "solid" ? text.replace(/ (calls|p50)$/, "") : text;
      if ((merged.get(color + shape)?.label ?? label) !== label) return null;
      merged.set(color + shape, { label, color, shape });
    }
  }
  for (const { bands } of plots) {
    for (const [row, label] of bands.data.label.entries())
      merged.set(label, { label, color: bands.data.color[row], shape: "band" });
  }
  return [...merged.values()];
}

/** @param {Entry} entry */
export const legendItem = ({ label, color, shape }) =>
  html("span", { "data-shape": shape, style: `--color:${color}`, title: label }, shortNames(label));
