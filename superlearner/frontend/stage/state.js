// Reads and updates the stage's data. Nothing here touches the page.
import { SANDBOX_METRICS } from "../generated/playback_constants.js";
import { TABLES } from "../generated/stage_constants.js";
import { shortNames } from "../shared/names.js";

/** @import { ProcessRow, SandboxRow, State, TimedRows } from "../generated/stage.js" */
/** @import { Branch, View } from "./types.js" */

/** Natural sort order: shop-2 comes before shop-10. */
export const { compare: inOrder } = new Intl.Collator("en", { numeric: true });

/**
 * The state after a change, as in `superlearner.views.stage.playback.merged`.
 * @template {State} S
 * @param {S} state
 * @param {TimedRows} change
 * @returns {S}
 */
export function merged(state, change) {
  /** @type {Record<string, any>} */
  const later = { ...state, at: change.at };
  for (const [name, rows] of Object.entries(change.rows ?? {})) {
    if (!TABLES.includes(name)) {
      later[name] = rows;
      continue;
    }
    later[name] = { ...later[name], ...rows };
    for (const [key, row] of Object.entries(rows)) if (row === null) delete later[name][key];
  }
  return /** @type {S} */ (later);
}

/** Why a sandbox is down; empty for one that is restarting. @param {SandboxRow} sandbox */
export const whyOf = ({ status, why = "" }) => (["failed", "stopped", "lost"].includes(status) ? why : "");

/** @type {(state: State, layer: string) => boolean} */
export const shows = (state, layer) => state.layers?.includes(layer) ?? true;

/**
 * Look up a name that a user has chosen, which may be "constructor".
 * @type {<T>(table: Record<string, T> | undefined, name: string) => T | undefined}
 */
export const entry = (table, name) => (table && Object.hasOwn(table, name) ? table[name] : undefined);

/** A generated name is shortened, unless it could then be mistaken. @type {(state: State, id: string) => string} */
export function labelOf(state, id) {
  const label = entry(state.labels, id) ?? id;
  const short = shortNames(label);
  const isRival = (/** @type {string} */ other) => other !== id && shortNames(other) === short;
  return short === label || Object.keys(state.sandboxes).some(isRival) ? label : short;
}

/** @type {(view: View, id: string, name: keyof typeof SANDBOX_METRICS) => number | null} */
export const metric = ({ samples, now }, id, name) =>
  samples?.figure("sandbox", id, SANDBOX_METRICS[name], now) ?? null;

/**
 * Tables are replaced, never changed, so each is indexed once.
 * @type {WeakMap<object, Map<string, Branch[]>>}
 */
const indexed = new WeakMap();

/** @param {Record<string, ProcessRow>} processes */
function index(processes) {
  /** @type {Map<string, Branch>} */
  const branches = new Map(Object.entries(processes).map(([key, row]) => [key, { key, row, children: [] }]));
  /** @type {Map<string, Branch[]>} */
  const bySandbox = new Map();
  for (const [key, branch] of branches) {
    const id = key.slice(0, key.indexOf("/"));
    const all = bySandbox.get(id) ?? [];
    bySandbox.set(id, all);
    all.push(branch);
    const parent = key.slice(0, Math.max(id.length + 1, key.lastIndexOf("/")));
    if (parent !== key) branches.get(parent)?.children.push(branch);
  }
  return bySandbox;
}

/** All processes of a sandbox; the root's key is `id/`. @type {(state: State, id: string) => Branch[]} */
export function processesOf({ processes }, id) {
  if (!indexed.has(processes)) indexed.set(processes, index(processes));
  return indexed.get(processes)?.get(id) ?? [];
}
