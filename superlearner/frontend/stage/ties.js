// Links and monitors, as brackets between the rows of a tree. Each row draws its own part of them.
import { part } from "./patch.js";
import { joined } from "./words.js";

/** @import { Optional } from "./patch.js" */
/** @import { TieRow } from "../generated/stage.js" */

/** The most brackets of one tree; the notes of its processes cover all. */
const MAX_TIES = 8;

/**
 * Return a function that draws the brackets beside one row.
 * @param {TieRow[]} ties
 * @param {string[]} keys The rows of the tree, from top to bottom.
 * @returns {(key: string) => Optional}
 */
export function brackets(ties, keys) {
  // Short brackets go inside long ones.
  const placed = ties
    .map((tie) => {
      const ends = [keys.indexOf(tie.source), keys.indexOf(tie.target)];
      return { ...tie, top: Math.min(...ends), bottom: Math.max(...ends) };
    })
    .filter(({ top, bottom }) => top >= 0 && top < bottom)
    .sort((a, b) => a.bottom - a.top - (b.bottom - b.top))
    .slice(0, MAX_TIES);
  if (!placed.length) return () => null;

  return (key) => {
    const row = keys.indexOf(key);
    const pieces = placed.map(({ kind, target, broken, top, bottom }, column) => {
      const classes = [
        `tie tie-${kind}`,
        broken && "alarm",
        row === top && "tie-top",
        row === bottom && "tie-bottom",
        kind === "monitor" && key === target && "tie-watched",
      ];
      return top <= row && row <= bottom && part(joined(classes, " "), "", { style: `--ties:${column + 1}` });
    });
    return part("ties", pieces, { "aria-hidden": true, style: `--ties:${placed.length}` });
  };
}
