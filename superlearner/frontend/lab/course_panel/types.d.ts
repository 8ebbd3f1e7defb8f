// The outline of the course, as `superlearner.teaching.site.outline` writes it.

/** By question id, the outcomes that count as done. */
export type Questions = Record<string, string[]>;

export interface Step {
  /** As in the notebook, without the leading `## `. Empty for the opening section. */
  heading: string;
  title: string;
  /** What it asks of the learner, in one word. */
  activity: string;
  required: Questions;
  optional: Questions;
}

export interface Notebook {
  /** The file's name without `.ipynb`. */
  name: string;
  title: string;
  /** Only lessons count towards the course. A missing one is in the syllabus, but has not been added yet. */
  role: "tour" | "lesson" | "quiz" | "extra" | "missing";
  /** Its key in the progress file. */
  progressKey: string;
  number: number | null;
  /** How long it takes, or why it cannot be taken. */
  note: string;
  steps: Step[];
  /** The ids of the cells that no later step needs. */
  skippable: string[];
  /** The two cells of a quiz. */
  quiz?: { heading: string; source: string };
}

/** A part of the course, or a week of a syllabus. Weeks may share a notebook. */
export interface Group<Member> {
  title: string;
  /** In words. */
  date?: string;
  note?: string;
  notebooks: Member[];
}

export interface Outline {
  parts: Group<Notebook>[];
  /** Why the syllabus is not followed. */
  notice?: string;
  /** As Markdown. */
  glossary: string;
}

export interface StepStanding extends Step {
  state: "done" | "next" | "open" | "reading";
}

/** A notebook with the learner's progress in it. */
export interface Standing extends Notebook {
  steps: StepStanding[];
  /** How many of its required questions are done, and how many there are. */
  done: number;
  all: number;
  /** The Unix time of its latest pass, or 0. */
  passedAt: number;
  /** The path of its current copy in the learner's folder, if it has several copies. */
  file?: string;
  /** Whether it is open, and there is a newer version. */
  hasUpdate?: boolean;
}

export type Part = Group<Standing>;

/** Where the Continue button leads. Without a step, that is the notebook's top. */
export interface Goal {
  notebook: Standing;
  step?: Step;
}
