/* Generated from superlearner.views.replay.payloads by `python -m tests.support.project.browser_types`. Do not edit. */
export type AlertRow = import("./stage.js").AlertRow;

export type Callers = import("./stage.js").Callers;

export type ChangedRows = import("./stage.js").ChangedRows;

export type FaultRow = import("./stage.js").FaultRow;

export type FaultyLink = import("./stage.js").FaultyLink;

/**
 * The seat map of one hall.
 */
export interface HallSeats {
  name: string;
  /**
   * The number of the first seat that is drawn.
   */
  first: number;
  /**
   * How many customers were given each seat.
   */
  tickets: number[];
  /**
   * The seats that were sold, but for which nobody has a ticket.
   */
  unconfirmed: number[];
  /**
   * The same in words.
   */
  text: string;
}

export type Headline = import("./stage.js").Headline;

/**
 * An arrow from `lane` to `to`, or an event if they are the same. Both index the view's ``lanes``.
 */
export interface Mark {
  kind: "call" | "cast" | "reply" | "event";
  lane: number;
  label: string;
  to: number;
  symbol: string;
  /**
   * An arrow that did not arrive, or a failure.
   */
  bad: boolean;
  repeated: boolean;
  /**
   * Shared by the marks of one call, between which its caller waits.
   */
  call: string;
  /**
   * How many marks it stands for in a fold.
   */
  count: number;
  /**
   * Drawn below the label.
   */
  note: string;
  /**
   * The receiver of a message that has left `lane`, but has not arrived.
   */
  toward: number | null;
  /**
   * The message, if the label is only its start.
   */
  content?: string;
}

export type NodeRow = import("./stage.js").NodeRow;

export type OldInstanceRow = import("./stage.js").OldInstanceRow;

/**
 * The trait ``view`` of a large replay.
 */
export interface PackedView {
  /**
   * The `ReplayView` as gzipped JSON, in base 64.
   */
  packed: string;
}

export type ProcessRow = import("./stage.js").ProcessRow;

/**
 * A whole replay, as its widget's trait ``view`` and a saved output have it.
 */
export interface ReplayView {
  title: string;
  /**
   * False for a simulated run.
   */
  real: boolean;
  /**
   * Whether the recording continues.
   */
  live: boolean;
  /**
   * What the replay lacks.
   */
  note: string;
  /**
   * The stage before the first step.
   */
  start: State;
  /**
   * The titles of the diagram's rows.
   */
  lanes: string[];
  /**
   * The index of the step at which it opens.
   */
  opened: number;
  steps: Step[];
  /**
   * Whether to play from the start without being asked.
   */
  follow?: boolean;
  /**
   * Why a check failed at the step `opened`.
   */
  violation?: string;
  /**
   * The learner's predictions, by sandbox and process name.
   */
  predicted?: {
    [k: string]: {
      [k: string]: string;
    };
  };
}

export type SandboxRow = import("./stage.js").SandboxRow;

export type Side = import("./stage.js").Side;

export type State = import("./stage.js").State;

/**
 * One sentence, its marks in the sequence diagram, and what it changes on the stage.
 */
export interface Step {
  at: number;
  rows?: ChangedRows;
  text: string;
  marks: Mark[];
  /**
   * Where the diagram lacks room, routine steps lose their labels first, and causes never.
   */
  weight: "routine" | "ordinary" | "cause";
  seats: HallSeats[];
  /**
   * Those that it folds.
   */
  steps?: Step[];
}

export type TaskRow = import("./stage.js").TaskRow;

export type TieRow = import("./stage.js").TieRow;
