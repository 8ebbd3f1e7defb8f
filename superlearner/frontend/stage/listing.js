// Decides which sandboxes a node lists, and whether they are folded to one line each.
import { part } from "./patch.js";
import { arrivingCard, oldCard, sandboxCard, stoppedProcesses, symptom } from "./sandboxes.js";
import { entry, inOrder, labelOf, processesOf, shows } from "./state.js";
import { sandboxStatus } from "./words.js";

/** @import { Optional } from "./patch.js" */
/** @import { Frame } from "./types.js" */

/** Heights in pixels, as in scene.css: of a folded card and of a process, each with its gap. */
const CARD = 30;
const PROCESS = 26;
const MIN_LINES = 3;

/** @type {(frame: Frame, id: string) => boolean} */
export function matches({ state, filter }, id) {
  const wanted = filter?.trim().toLowerCase();
  if (!wanted) return true;
  const names = [id, labelOf(state, id), ...processesOf(state, id).map(({ row }) => row.name)];
  return names.some((name) => name.toLowerCase().includes(wanted));
}

/** @type {(frame: Frame, id: string) => boolean} */
function mustShow(frame, id) {
  const sandbox = frame.state.sandboxes[id];
  if (id === frame.selected) return true;
  // Hundreds may be created at once, which is no trouble.
  if (sandbox.status === "starting") return false;
  return Boolean(sandboxStatus(sandbox) || symptom(frame, id) || stoppedProcesses(frame, id));
}

/** @type {(frame: Frame, id: string) => number} */
function openHeight({ state }, id) {
  if (entry(state.sandboxes, id)?.actor) return CARD + PROCESS;
  const rows = processesOf(state, id).filter(
    ({ row }) => row.type !== "supervisor" || shows(state, "supervisors"),
  );
  return CARD + PROCESS * rows.length;
}

/**
 * The cards of a node. They exceed `height` rather than hide a sandbox that is selected or in trouble.
 * @param {Frame} frame
 * @param {string} node
 * @param {number} height
 * @returns {Optional[]}
 */
export function listing(frame, node, height) {
  const { sandboxes, left } = frame.state;
  /** @type {<T>(table: Record<string, T>, isHere: (row: T) => boolean) => string[]} */
  const found = (table, isHere) =>
    Object.keys(table)
      .filter((id) => isHere(table[id]) && (id === frame.selected || matches(frame, id)))
      .sort(inOrder);
  const ids = found(sandboxes, (one) => one.node === node);
  const old = found(left, (one) => one.node === node);
  const arriving = found(sandboxes, (one) => one.target === node);

  const all = [...old, ...ids];
  const isFolded = all.length > 1 && all.reduce((sum, id) => sum + openHeight(frame, id), 0) > height;
  const fitting = Math.max(MIN_LINES, Math.floor(height / CARD));
  const lines = frame.whole === node ? Infinity : fitting;
  const shown = new Set(ids.filter((id) => mustShow(frame, id)));
  for (const id of ids) if (shown.size < lines) shown.add(id);
  const shownOld = old.slice(0, Math.max(0, lines - shown.size));
  const hidden = all.length - shown.size - shownOld.length;
  // In a long list, opening the selection would move the next card away from under the pointer.
  const opened = all.length <= MIN_LINES ? frame.selected : "";
  return [
    ...shownOld.map((id) => oldCard(frame, id, isFolded)),
    ...ids.filter((id) => shown.has(id)).map((id) => sandboxCard(frame, id, isFolded && id !== opened)),
    ...arriving.map((id) => arrivingCard(frame, id)),
    (hidden || (frame.whole === node && all.length > fitting)) && more(frame, node, hidden),
  ];
}

/** @type {(frame: Frame, node: string, hidden: number) => Optional} */
function more({ chosen }, node, hidden) {
  if (chosen === undefined) return part("remark", `and ${hidden} more`);
  const words = hidden ? `${hidden} more` : "fewer";
  const attributes = {
    key: "@more",
    type: "button",
    "data-more": node,
    "aria-label": `${words} on ${node}`,
    "aria-expanded": !hidden,
  };
  return { ...part("remark more", `${hidden ? "▾" : "▴"} ${words}`, attributes), tag: "button" };
}
