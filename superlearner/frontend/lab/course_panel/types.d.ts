// The outline of the course, combined with the learner's progress.
import type { Notebook, Part, Step } from "../../generated/course.js";

export interface StepStanding extends Step {
  state: "done" | "next" | "open" | "reading";
  /** How many goals of its drill were reached. */
  reached: number;
}

/** A notebook with the learner's progress in it. */
export interface Standing extends Notebook {
  steps: StepStanding[];
  /** How many of its required questions are done, and how many there are. */
  done: number;
  all: number;
  /** The Unix time of its latest edit, run or pass, or 0. */
  workedAt: number;
  /** The path of its current copy in the learner's folder, if it has several copies. */
  file?: string;
  /** Likewise for the copy that is shown. */
  openFile?: string;
  /** Whether it is open, and there is a newer version. */
  hasUpdate?: boolean;
}

export interface PartStanding extends Part {
  notebooks: Standing[];
}

/** Where the Continue button leads. Without a step, that is the notebook's top. */
export interface Goal {
  notebook: Standing;
  step?: Step;
}
