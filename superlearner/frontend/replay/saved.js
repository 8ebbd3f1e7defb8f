// A replay without a kernel.
import { Replay, restingStep } from "./replay.js";

/** @param {import("./replay.js").View} view */
export const create = (view) => new Replay(view, restingStep(view));
