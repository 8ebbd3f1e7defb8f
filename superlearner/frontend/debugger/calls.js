// Which calls of the user's functions to list for a step, and in which order. It relies only on what the run recorded.

/**
 * @typedef {import("./run.js").ProtocolRun} ProtocolRun
 * @typedef {import("./run.js").Call} Call
 * @typedef {{call: Call, step: number}} Execution A call, and the step in which it ran.
 */

/** @type {(run: ProtocolRun, execution: Execution) => number | undefined} */
export function failingLine(run, { call, step }) {
  const locations = step === run.failed ? run.view.violation?.locations : [];
  const ran = new Map(call.lines);
  return locations?.findLast(([name, line]) => name === call.name && ran.has(line))?.[1];
}

/**
 * The calls of a step: the one that raised, the one named after the message, then those in which the most lines ran,
 * and last those that a property has made.
 * @type {(run: ProtocolRun, step: number) => Execution[]}
 */
function executionsIn(run, step) {
  const { calls = [], message = "" } = run.view.steps[step] ?? {};
  const tag = run.messages.get(message)?.tag;
  const raised = calls.findLast((call) => failingLine(run, { call, step }));
  const rank = (/** @type {Call} */ call) => {
    if (call === raised) return 0;
    if (call.asked) return 3;
    return tag && call.name.endsWith(`_${tag}`) ? 1 : 2;
  };
  const ranked = calls.toSorted((a, b) => rank(a) - rank(b) || b.lines.length - a.lines.length);
  return ranked.map((call) => ({ call, step }));
}

/** The steps that changed a cell which the violation marks, latest first. @param {ProtocolRun} run */
function stepsThatChangedMarks(run) {
  /** @type {(step: number, flag: "marked" | "changed") => string[]} */
  const cells = (step, flag) => {
    const { rows = [], columns = [] } = run.view.steps[step].picture ?? {};
    return rows.flatMap(({ label, boxes }) =>
      boxes.flatMap((box, column) => (box[flag] ? JSON.stringify([label, columns[column].label]) : [])),
    );
  };
  const marked = new Set(cells(run.failed, "marked"));
  const steps = marked.size ? [...run.view.steps.keys()].reverse() : [];
  return steps.filter((step) => cells(step, "changed").some((cell) => marked.has(cell)));
}

/**
 * Some steps and their causes, nearest first. A step is caused by those that sent its messages, and by the last one
 * that changed its member's variables.
 * @type {(run: ProtocolRun, effects: number[]) => number[]}
 */
function withCauses(run, effects) {
  const { steps } = run.view;
  const found = new Set(effects);
  for (const index of found) {
    const { member, message } = steps[index];
    const changed = steps
      .slice(0, index)
      .findLastIndex(({ changes }) => Object.keys(changes[member] ?? {}).length);
    const taken = steps[index].effects.flatMap(([kind, , , ids]) => (kind === "dequeue" ? ids : []));
    const sends = run.find([message, ...taken]).map(({ sent }) => sent);
    for (const cause of [...sends, changed]) if (cause > 0) found.add(cause);
  }
  return [...found];
}

/**
 * All steps, beginning with those that bear most directly on the violation. For a liveness failure, those are the ones
 * that went on without progress, and first those in which a message got no response.
 * @param {ProtocolRun} run
 */
function stepsBehindViolation(run) {
  const { violation, steps } = run.view;
  const all = [...steps.keys()];
  const ignored = run.ignored.map((deliveries) => deliveries[0]);
  const stalled = violation?.stalled ?? null;
  if (stalled !== null) {
    const later = all.slice(stalled);
    const deadEnds = later.filter((step) => steps[step].kind === "deliver" && !steps[step].sent.length);
    return [...ignored, ...deadEnds, ...later, ...all.slice(0, stalled).reverse()];
  }

  const cited = [run.failed, violation?.earlier ?? run.failed];
  const marks = stepsThatChangedMarks(run);
  return [run.failed, ...ignored, ...marks, ...withCauses(run, cited), ...all.reverse()];
}

/**
 * One call of each function to list for a step, with those that were written for the exercise first. The cause of a
 * failure is often far from its effect, so where a run has failed, the calls of the other steps are listed too.
 * @type {(run: ProtocolRun, index: number) => Execution[]}
 */
export function executionsFor(run, index) {
  const isFailure = run.showsFailure(index);
  const steps = isFailure ? [...new Set(stepsBehindViolation(run))] : [index];
  const executions = steps.flatMap((step) => executionsIn(run, step));
  const listed = [...Map.groupBy(executions, ({ call }) => call.source).values()].map(([first]) => first);

  // Where progress has stopped, a branch that was never taken, in a step that sent nothing, says most.
  const isStall = isFailure && run.view.violation?.stalled !== null;
  const rank = (/** @type {Execution} */ each) => {
    if (each === listed[0] && failingLine(run, each)) return 0;
    if (!run.isWritten(each.call.source)) return 4;
    const isSilent = !run.view.steps[each.step].sent.length;
    if (isStall && isSilent && run.neverRun(each.call.source).length) return 1;
    return each.step === index ? 2 : 3;
  };
  return listed.toSorted((a, b) => rank(a) - rank(b));
}
