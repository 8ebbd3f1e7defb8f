// The answers of `superlearner.views.controls.requests`. Every string may be a user's text.

export interface StateRow {
  path: string;
  depth: number;
  key: string;
  text: string;
  expandable: boolean;
  expanded: boolean;
}

export interface Inspection {
  pid: string;
  name: string;
  behaviour: string;
  kind: "actor" | "server" | "supervisor" | "task";
  state: StateRow[];
  queued: number;
  queue: string[];
  links: string[];
  monitors: string[];
  monitored_by: string[];
  timers: { what: string; seconds: number }[];
  running: { name: string; seconds: number | null; stack: string }[];
  methods: { name: string; signature: string; doc: string }[];
}

export interface FailedCall {
  id: string;
  at: number;
  call: string;
  sender: string;
  attempts: number;
  error: string;
  traceback: string;
}

export interface Details {
  error?: string;
  summary?: string[];
  /** Why the user may neither call the process nor see all of its state. */
  refusal?: string;
  process?: Inspection;
  /** Why there is no `process`. */
  unavailable?: string;
  exception?: { at: number; text: string; where: string; traceback: string };
  has_failed?: boolean;
  /** `end` identifies the calls that existed when they were listed. */
  failed?: { calls: FailedCall[]; total: number; end: string; note: string };
  log?: string;
  checkpoints?: { id: string; at: number; text: string }[];
  warnings?: string[];
  why?: string;
  story?: [at: number, sentence: string][];
  facts?: [label: string, text: string][];
  options?: Record<string, [name: string, text: string][]>;
  replicas?: string[];
}

export interface Answers {
  details: Details;
  send: { ok: boolean; text: string; seconds: number; python: string };
  settle: { was_kept: boolean };
  retry: { text: string };
  examples: { examples: Record<string, string>; refusal: string };
  create: { created: string[] };
}
