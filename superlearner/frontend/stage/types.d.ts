// The stage's own types. Those of its data are generated from Python.
import type { DashboardTraits } from "../generated/dashboard.js";
import type { ProcessRow, State } from "../generated/stage.js";

/** A process in its tree. */
export interface Branch {
  key: string;
  row: ProcessRow;
  children: Branch[];
}

/** How a state is shown. */
export interface View {
  width: number;
  now: number;
  /** The selected key. If undefined, nothing can be selected. */
  chosen?: string;
  /** The node that lists all its sandboxes. */
  whole?: string;
  /** Only sandboxes with this in their name, or in that of a process, are listed. */
  filter?: string;
  /** The pixels within which the nodes try to stay, by folding their sandboxes. */
  height?: number;
  marks?: DashboardTraits["marks"];
  samples?: { figure(kind: string, name: string, place: number, time: number): number | null };
  /** A journal has checkpoints only as of its events, so their ages do not advance in between. */
  recorded?: boolean;
}

/** What all parts of one redraw share. */
export interface Frame extends View {
  state: State;
  /** The selected sandbox, or that of the selected process. */
  selected: string;
  /** The sandboxes whose registry entries, checkpoints and callers are shown. */
  followed: string[];
  /** Whether there is more than one sandbox, so that those need its name. */
  several: boolean;
  /** The sandboxes that an alert or a problem names, each with a word for that. */
  flagged: Map<string, string>;
}
