// A replay without a kernel.
import { Replay, restingStep } from "./replay.js";

/** @param {import("../generated/replay.js").ReplayView} view */
export const create = (view) => new Replay(view, restingStep(view));
