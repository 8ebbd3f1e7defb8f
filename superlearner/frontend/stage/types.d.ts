// The stage's data, from `superlearner.views.stage.layout.stage`. Times are Unix times in seconds.
// Outputs that earlier releases saved lack the optional fields.

export interface NodeRow {
  status: string;
  frozen?: boolean;
  killed?: boolean;
  why?: string;
  /** Its reports do not arrive, so what is shown of it may be out of date. */
  unheard?: boolean;
  /** What it has rejoined after. */
  outage?: string;
  apart?: string;
  /** The endpoints from which it is cut off. */
  cut?: string[];
  /** Its last renewal and its end, while it is not being renewed. */
  lease?: number[];
  expired?: boolean;
}

export interface SandboxRow {
  /** Its node according to the registry. */
  node: string | null;
  epoch: number;
  status: string;
  why?: string;
  frozen?: boolean;
  crashing?: boolean;
  /** Whether it holds only an actor, which is drawn without its tree. */
  actor?: boolean;
  /** Of a migration in progress. */
  phase?: string;
  source?: string;
  target?: string;
  size?: string;
  /** How its last migration ended. */
  moved?: string;
  rolled_back?: boolean;
  /** Its pending stored calls. */
  outbox?: { brief: string; text: string };
  saved?: { nodes: string[]; at: number; value?: string }[];
  restored?: { text: string; value?: string; source?: string; at?: number; shared?: boolean };
}

export interface ProcessRow {
  name: string;
  status: string;
  type?: string;
  pid?: string;
  strategy?: string;
  restarts?: number;
  mailbox?: number;
  value?: string;
  /** In a replay, if `value` is not the whole state: its fields, and how many of the first changed last. */
  fields?: string[];
  changed?: number;
  /** The value with which it last exited. */
  was?: string;
}

/** A process in its tree. */
export interface Branch {
  key: string;
  row: ProcessRow;
  children: Branch[];
}

export interface OldInstance {
  node: string;
  epoch: number;
  fate?: string;
  values?: [name: string, value: string][];
}

export interface Side {
  nodes: string[];
  scheduler: boolean;
  clients: boolean;
  count?: string;
  verdict?: string;
}

export interface Link {
  from: string;
  to: string;
  one_way: boolean;
  text: string;
}

/** A link between two processes, or a monitor that `source` has on `target`. */
export interface Tie {
  kind: "link" | "monitor";
  source: string;
  target: string;
  /** One of them has exited. */
  broken: boolean;
}

export interface Callers {
  waiting?: number;
  since?: number | null;
  /** Instead of `since`: the seconds for which the first had waited at the last sample. */
  waited?: number;
  rate?: number;
  noun?: string;
}

export interface State {
  at: number;
  ended?: boolean;
  nodes: Record<string, NodeRow>;
  sandboxes: Record<string, SandboxRow>;
  processes: Record<string, ProcessRow>;
  left: Record<string, OldInstance>;
  faults: { text: string }[];
  alerts?: { about?: string | string[] }[];
  problems?: { about?: string }[];
  reach?: [reachable: number, known: number];
  sides?: Side[];
  links?: Link[];
  ties?: Tie[];
  /** The nodes that stay empty throughout a replay. */
  vacant?: string[];
  /** The Dask tasks of a replay that are running, or were lost with their nodes. */
  tasks?: { name: string; node: string; lost: boolean }[];
  /** See `superlearner.views.stage.captions`. */
  layers?: string[];
  labels?: Record<string, string>;
  callers?: Record<string, Callers>;
  notes?: Record<string, string>;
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
  /** The learner's predictions, by sandbox and process name. */
  marks?: Record<string, Record<string, string>>;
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
