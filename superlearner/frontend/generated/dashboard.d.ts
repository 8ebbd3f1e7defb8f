/* Generated from superlearner.views.web.payloads by `python -m tests.support.project.browser_types`. Do not edit. */
export type AlertRow = import("./stage.js").AlertRow;

export type Button = import("./toolbar.js").Button;

export type Callers = import("./stage.js").Callers;

export type Change = import("./playback.js").Change;

/**
 * The traits of a `StageWidget`. Only the widget has the optional ones.
 */
export interface DashboardTraits {
  view: RunView;
  /**
   * Why the view is no longer live; empty while it is.
   */
  past: string;
  toolbar: ToolbarState;
  /**
   * The key of the selection; empty for none.
   */
  selected: string;
  /**
   * The learner's predictions, by sandbox and process name.
   */
  marks?: {
    [k: string]: {
      [k: string]: string;
    };
  };
  /**
   * ``events`` hides measurements and tables; empty shows all.
   */
  part?: string;
  /**
   * The id of the only sandbox that is shown; empty for a whole cluster.
   */
  only?: string;
  /**
   * The model's own id, by which the browser finds its comm.
   */
  key?: string;
}

export type FaultRow = import("./stage.js").FaultRow;

export type FaultyLink = import("./stage.js").FaultyLink;

/**
 * What a server sends to a page that is opened after the cluster has stopped.
 */
export interface FinalView {
  view: RunView;
  /**
   * Why the view is no longer live; empty while it is.
   */
  past: string;
  toolbar: ToolbarState;
  record: RunRecord;
}

export type Headline = import("./stage.js").Headline;

/**
 * The traits that a server sends to all its pages alike.
 */
export interface LiveTraits {
  view: RunView;
  /**
   * Why the view is no longer live; empty while it is.
   */
  past: string;
}

export type NodeRow = import("./stage.js").NodeRow;

export type OldInstanceRow = import("./stage.js").OldInstanceRow;

/**
 * The HTML of a page that plays the run.
 */
export interface PageReply {
  page: string;
}

/**
 * Asks a server for the run as a web page, to save it.
 */
export interface PageRequest {
  page: true;
}

export type ProcessRow = import("./stage.js").ProcessRow;

/**
 * The whole run so far.
 */
export interface RecordReply {
  record: RunRecord;
  /**
   * The cluster's time.
   */
  now: number;
}

/**
 * Asks for the whole run, because the page has missed a change.
 */
export interface RecordRequest {
  record: true;
}

export type RunRecord = import("./playback.js").RunRecord;

export type RunView = import("./playback.js").RunView;

export type SandboxRow = import("./stage.js").SandboxRow;

/**
 * Tells a server of a new selection. A widget sets its trait instead.
 */
export interface Select {
  selected: string;
}

export type Side = import("./stage.js").Side;

export type State = import("./stage.js").State;

export type TaskRow = import("./stage.js").TaskRow;

export type TieRow = import("./stage.js").TieRow;

export type ToolbarState = import("./toolbar.js").ToolbarState;

/**
 * The trait that a server sends to each page on its own.
 */
export interface ToolbarTrait {
  toolbar: ToolbarState;
}
