/* Generated from superlearner.views.controls.payloads by `python -m tests.support.project.browser_types`. Do not edit. */
/**
 * A checkpoint that can be restored.
 */
export interface CheckpointRow {
  id: string;
  at: number;
  text: string;
}

/**
 * The heading and one tab of the selected node, sandbox or process.
 */
export interface Details {
  error?: string;
  summary?: string[];
  /**
   * Why the user may neither call the process nor see all of its state.
   */
  refusal?: string;
  process?: Inspection;
  /**
   * Why there is no `process`.
   */
  unavailable?: string;
  exception?: LastException;
  has_failed?: boolean;
  failed?: FailedCallRows;
  log?: string;
  checkpoints?: CheckpointRow[];
  warnings?: string[];
  /**
   * Why the sandbox is on its node.
   */
  why?: string;
  /**
   * Times and sentences, newest first.
   */
  story?: [number, string][];
  /**
   * Labels and texts about a node.
   */
  facts?: [string, string][];
  /**
   * By group, the names of options and their values.
   */
  options?: {
    [k: string]: [string, string][];
  };
  /**
   * The sandboxes of other nodes whose latest checkpoint a node holds.
   */
  replicas?: string[];
}

/**
 * A stored call that has failed.
 */
export interface FailedCallRow {
  id: string;
  at: number;
  call: string;
  sender: string;
  attempts: number;
  error: string;
  traceback: string;
}

/**
 * The first page of an actor's failed calls.
 */
export interface FailedCallRows {
  calls: FailedCallRow[];
  total: number;
  /**
   * Identifies the calls that existed when they were listed.
   */
  end: string;
  note: string;
}

/**
 * One process at one moment. Messages, links, monitors and timers are limited to the first 20 of each.
 */
export interface Inspection {
  pid: string;
  /**
   * Its registered name, or else its pid.
   */
  name: string;
  /**
   * The class or function that it runs.
   */
  behaviour: string;
  kind: "actor" | "server" | "supervisor" | "task";
  /**
   * The visible rows of its state, parents first.
   */
  state: StateRow[];
  /**
   * The number of messages in its mailbox, and the first of them, without their arguments. While the event loop is blocked, new messages wait outside the mailbox.
   */
  queued: number;
  queue: string[];
  links: string[];
  monitors: string[];
  monitored_by: string[];
  timers: PendingTimer[];
  running: RunningCall[];
  methods: Method[];
  /**
   * The last exception that an actor's method has raised in this OS process.
   */
  error: LastException | null;
}

/**
 * An exception that a method has raised, or that has crashed a process.
 */
export interface LastException {
  /**
   * Unix time in seconds.
   */
  at: number;
  text: string;
  /**
   * The innermost frame, such as ``in add, cart.py line 14``.
   */
  where: string;
  traceback: string;
}

/**
 * A public method of an actor.
 */
export interface Method {
  name: string;
  /**
   * Such as ``add(item, n=1)``.
   */
  signature: string;
  /**
   * The first line of its docstring.
   */
  doc: string;
}

/**
 * A timer that has not fired yet.
 */
export interface PendingTimer {
  /**
   * Its method or message, without arguments.
   */
  what: string;
  /**
   * The time until it is due.
   */
  seconds: number;
}

/**
 * A method or handler that has not returned yet.
 */
export interface RunningCall {
  name: string;
  /**
   * How long it has been running; null for a plain handler of a GenServer, which is not timed.
   */
  seconds: number | null;
  /**
   * Where it is, formatted as in a traceback. A simulated plain method has no stack while it sleeps.
   */
  stack: string;
}

/**
 * One line of a state's tree: an attribute, an item, or the rest of a long container.
 */
export interface StateRow {
  /**
   * Identifies the row from one inspection to the next; pass it in ``expand`` to open the row.
   */
  path: string;
  depth: number;
  /**
   * The attribute, key or index; empty for a member of a set, and for a state without parts.
   */
  key: string;
  /**
   * A short value, or a type with its size.
   */
  text: string;
  expandable: boolean;
  expanded: boolean;
}
