// Which calls of the user's functions to list for a step, and in which order. None is blamed for a violation, unless it raised.

/** @import { CallView } from "../generated/debugger.js" */

/**
 * @typedef {import("./run.js").ProtocolRun} ProtocolRun
 * @typedef {{call: CallView, step: number}} Execution A call, and the step in which it ran.
 */

/** @type {(run: ProtocolRun, execution: Execution) => number | undefined} */
export function failingLine(run, { call, step }) {
  const locations = step === run.failed ? run.view.violation?.locations : [];
  const ran = new Map(call.lines);
  return locations?.findLast(([name, line]) => name === call.name && ran.has(line))?.[1];
}

/**
 * The calls of a step: the one that raised, the one named after the message, then those in which the most lines ran,
 * those that a property has made, and last those that were not written for the exercise.
 * @type {(run: ProtocolRun, step: number) => Execution[]}
 */
function executionsIn(run, step) {
  const { calls = [], message = "" } = run.view.steps[step] ?? {};
  const tag = run.messages.get(message)?.tag;
  const raised = calls.findLast((call) => failingLine(run, { call, step }));
  const rank = (/** @type {CallView} */ call) => {
    if (call === raised) return 0;
    if (!run.isWritten(call.source)) return 4;
    if (call.asked) return 3;
    return tag && call.name.endsWith(`_${tag}`) ? 1 : 2;
  };
  const ranked = calls.toSorted((a, b) => rank(a) - rank(b) || b.lines.length - a.lines.length);
  return ranked.map((call) => ({ call, step }));
}

/** One call of each function that ran in a step. @type {(run: ProtocolRun, step: number) => Execution[]} */
export function executionsFor(run, step) {
  const byFunction = Map.groupBy(executionsIn(run, step), ({ call }) => call.source);
  return [...byFunction.values()].map(([first]) => first);
}

/**
 * The steps of a client's operation: the client's own, and those that deliver its requests, however late.
 * @type {(run: ProtocolRun, operation: number) => number[]}
 */
export function stepsOfOperation(run, operation) {
  const { steps, operations } = run.view;
  const { client, began, ended } = operations[operation];
  const isOwn = (/** @type {number} */ step) =>
    steps[step].member === client && began <= step && step <= (ended ?? run.last);
  return [...steps.keys()].filter((step) => {
    const message = steps[step].kind === "deliver" ? run.messages.get(steps[step].message) : undefined;
    return isOwn(step) || (message && isOwn(message.sent));
  });
}

/**
 * The calls of some steps in the order in which they began, those written for the exercise first. A call that goes on
 * after an `await` is one entry, and calls of a function that run the same lines are listed once.
 * @type {(run: ProtocolRun, steps: number[]) => Execution[]}
 */
export function executionsOver(run, steps) {
  /** @type {Execution[]} */
  const all = [];
  for (const step of steps) {
    for (const call of run.view.steps[step].calls) {
      const isContinued = (/** @type {Execution} */ { call: other }) =>
        other.waiting && other.source === call.source && other.member === call.member;
      const begun = call.resumed ? all.findLast(isContinued) : undefined;
      if (begun) {
        const lines = [...new Map([...begun.call.lines, ...call.lines])];
        begun.call = { ...call, arguments: begun.call.arguments, lines };
      } else all.push({ call, step });
    }
  }
  const paths = Map.groupBy(all, ({ call }) =>
    JSON.stringify([call.source, call.lines.map(([line]) => line)]),
  );
  const listed = [...paths.values()].map(
    (same) => same.findLast((each) => failingLine(run, each)) ?? same[0],
  );
  const rank = (/** @type {Execution} */ { call }) => Number(!run.isWritten(call.source));
  return listed.toSorted((a, b) => rank(a) - rank(b));
}
