// The words on the stage. `superlearner.views.stage.captions` has those of its text version and its still image.
import { shows } from "./state.js";

/** @import { Callers, Frame, NodeRow, SandboxRow } from "./types.js" */

/** By a node's status. @type {Record<string, string>} */
export const WORDS = {
  up: "",
  suspected: "? silent",
  down: "✕ lost",
  fenced: "■ fenced",
  draining: "draining",
  joining: "joining",
};
/** By a process's status. @type {Record<string, string>} */
export const NOTES = {
  died: "✕ died",
  stopped: "■ stopped",
  exited: "■ exited",
  restarting: "↻ restarting",
  suspended: "‖ suspended",
  gone: "",
};
/** By a sandbox's status. @type {Record<string, string>} */
export const SANDBOX = {
  stuck: "? not responding",
  ended: "✕ OS process exited",
  gone: "✕ lost",
  starting: "starting",
  restarting: "starting",
  failed: "✕ failed",
  stopped: "■ stopped",
  lost: "? waiting for a node",
  suspended: "‖ suspended",
};
/** By the fate of an old instance. @type {Record<string, string>} */
export const FATES = { lost: "✕ lost", silent: "as last reported", fenced: "■ fenced", moved: "moved away" };
/** By the outcome of a prediction. @type {Record<string, [symbol: string, words: string]>} */
export const PREDICTIONS = {
  predicted: ["◉", "predicted"],
  true: ["✓", "as predicted"],
  false: ["≠", "not as predicted"],
};

/** Join the parts that are present. @type {(parts: unknown[], separator?: string) => string} */
export const joined = (parts, separator = " · ") => parts.filter(Boolean).join(separator);

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 10) return `${Math.max(0, seconds).toFixed(1)} s`;
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}

/** @param {number} rate */
export const rounded = (rate) => (rate < 10 ? Number(rate.toFixed(1)) : Math.round(rate));

/** Empty while all is well. @param {NodeRow} node */
export function nodeStatus({ status, killed, frozen, unheard, outage }) {
  if (killed) return "✕ killed";
  if (status === "down" && unheard) return frozen ? "frozen, declared lost" : "declared lost";
  if (frozen) return "frozen";
  if (status === "up" && outage) return `was ${outage}, rejoined`;
  return WORDS[status] ?? status;
}

/**
 * Empty while it is being renewed, unless it outlasts another without a majority.
 * @type {(frame: Frame, node: NodeRow) => string}
 */
export function leaseStatus({ state, now }, { status, lease, expired, unheard, killed, cut }) {
  if (!shows(state, "leases")) return "";
  if (lease && lease[1] > now) return `lease ends in ${duration(lease[1] - now)}`;
  if (lease || expired) return "lease expired";
  const isInTouch = !(unheard || killed || cut?.includes("scheduler"));
  const [reachable, known] = state.reach ?? [1, 1];
  const standsOut = 2 * reachable <= known && Object.values(state.nodes).some((other) => other.expired);
  return status === "up" && isInTouch && standsOut ? "lease still renewed" : "";
}

/** Empty while all is well. @param {SandboxRow} sandbox */
export function sandboxStatus({ status, phase, frozen, crashing }) {
  if (phase) return "‖ paused";
  if (frozen) return "frozen";
  return SANDBOX[status] ?? (crashing ? "✕ crash loop" : "");
}

/** @type {(callers: Callers, now: number) => string} */
export function callersText({ waiting, since, waited, rate = 0, noun = "call" }, now) {
  const seconds = typeof since === "number" ? now - since : waited;
  const wait = seconds === undefined ? "" : ` for ${duration(seconds)}`;
  if (waiting === 1) return `1 ${noun} waits${wait}`;
  if (waiting) return `${waiting} ${noun}s wait${wait && ", the first"}${wait}`;
  const shown = rounded(rate);
  return shown
    ? joined([`${shown} ${noun}${shown === 1 ? "" : "s"} a second`, waiting === 0 && "nobody waits"], ", ")
    : "";
}
