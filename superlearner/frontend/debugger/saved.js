// A read-only debugger, without a kernel.
import { Debugger } from "./debugger.js";

/** @import { ProtocolView } from "../generated/debugger.js" */

/** @param {ProtocolView} view */
export const create = (view) => new Debugger(view, () => {});
