// A protocol's run, indexed for stepping: the state after each step, and the fate of each message.

/** @import { OperationView, ProtocolView } from "../generated/debugger.js" */

/**
 * @typedef {Record<string, string>} Variables
 * @typedef {{variables: Variables, down: boolean, timer: boolean}} MemberState
 * @typedef {{members: Map<string, MemberState>, groups: string[][]}} Moment
 */

/** @type {MemberState} */
const UNSTARTED = { variables: {}, down: false, timer: false };

export class ProtocolRun {
  /** @param {ProtocolView} view */
  constructor(view) {
    this.view = view;
    this.last = view.steps.length - 1;
    /** The step of the violation, or else the last. Only a deployment goes on after a violation. */
    this.failed = view.violation?.step ?? this.last;
    /** The lanes that are drawn. */
    this.lanes = view.lanes.filter((name) => !view.idle.includes(name));
    /** The steps that have a caption. */
    this.stops = view.steps.flatMap(({ caption }, index) => (caption ? index : []));
    /** Each message, with the steps at which it entered and first left the network. */
    this.messages = new Map(view.messages.map((each) => [each.id, { ...each, from: 0, until: Infinity }]));
    /** @type {Moment} */
    let moment = { members: new Map(), groups: [] };
    this.moments = view.steps.map((step, index) => {
      for (const message of this.find(step.sent)) message.from = index;
      for (const message of this.find(step.kind === "deliver" ? [step.message, ...step.lost] : step.lost)) {
        message.until = Math.min(message.until, index);
      }
      const members = new Map(moment.members);
      for (const [name, changes] of Object.entries(step.changes)) {
        const variables = { ...members.get(name)?.variables, ...changes };
        members.set(name, { variables, down: !changes, timer: Boolean(changes && step.timers[name]) });
      }
      const regroups = ["partition", "heal", "stabilize"].includes(step.kind);
      moment = { members, groups: regroups ? step.groups : moment.groups };
      return moment;
    });
    /** For each function that has run, the numbers of the lines that did so in any step. */
    this.covered = /** @type {Map<string, Set<number>>} */ (new Map());
    for (const { source, lines } of view.steps.flatMap(({ calls }) => calls)) {
      const covered = this.covered.get(source) ?? new Set();
      for (const [line] of lines) covered.add(line);
      this.covered.set(source, covered);
    }
  }

  /** Whether a step is where the run has failed, or where its progress stopped. @param {number} index */
  showsFailure(index) {
    const { violation } = this.view;
    return Boolean(violation) && (index === this.failed || index === violation?.stalled);
  }

  /** @type {(source: string) => boolean} */
  isWritten = (source) => this.view.verdict?.written.includes(source) ?? true;

  /** The lines of a function that ran in no step. @param {string} source */
  neverRun(source) {
    const executable = this.view.sources[source]?.executable ?? [];
    return executable.filter((line) => !this.covered.get(source)?.has(line));
  }

  /** For each tag of messages that never changed a variable or had another effect: the steps that delivered one. */
  get ignored() {
    const { steps } = this.view;
    const tagOf = (/** @type {number} */ index) => {
      const { kind, message, lost } = steps[index];
      const delivered = kind === "deliver" && !lost.includes(message) ? this.messages.get(message) : null;
      return delivered && delivered.kind !== "reply" ? delivered.tag : "";
    };
    const isIdle = (/** @type {number} */ index) =>
      !steps[index].effects.length &&
      !steps[index].queued &&
      !steps[index].defers &&
      !steps[index].calls.some(({ waiting }) => waiting) &&
      !(index === this.failed && this.view.violation) &&
      Object.values(steps[index].changes).every((values) => values && !Object.keys(values).length);
    const byTag = [...Map.groupBy(steps.keys(), tagOf)];
    return byTag.flatMap(([tag, deliveries]) => (tag && deliveries.every(isIdle) ? [deliveries] : []));
  }

  /** @param {string[]} ids */
  find(ids) {
    return ids.flatMap((id) => this.messages.get(id) ?? []);
  }

  /** @type {(index: number, name: string) => MemberState} */
  state = (index, name) => this.moments[index]?.members.get(name) ?? UNSTARTED;

  /** @type {(index: number, id: string) => boolean} */
  isDeliverable = (index, id) => !this.view.steps[index]?.blocked.includes(id);

  /** @param {number} index */
  inFlight(index) {
    return [...this.messages.values()].filter(({ from, until }) => from <= index && index < until);
  }
}

/** @param {OperationView} operation */
export function describeOperation({ call, ended, result }) {
  if (result === "None" && !call.endsWith("()")) return call;
  return `${call} → ${ended === null ? "no reply" : result}`;
}
