/* Generated from superlearner.teaching.site.payloads by `python -m tests.support.project.browser_types`. Do not edit. */
/**
 * The copies of lessons in the learner's folder on a server.
 */
export interface CopyList {
  copies: ListedCopy[];
}

/**
 * The learner's progress on one question.
 */
export interface Entry {
  /**
   * The latest outcome; a pass is permanent.
   */
  outcome: "passed" | "wrong" | "crashed" | "not tried";
  /**
   * How often it was checked with something filled in.
   */
  tries: number;
  /**
   * How many hints were read.
   */
  hints: number;
  /**
   * Whether the worked solution was shown.
   */
  revealed: boolean;
  /**
   * Unix time in seconds of the first pass; null before it.
   */
  passed_at: number | null;
  /**
   * The outcome of the first try; ``not tried`` if a prediction's answer was shown before any.
   */
  first: "passed" | "wrong" | "crashed" | "not tried" | null;
  /**
   * How sure the learner was at the first try.
   */
  sure: string | null;
  /**
   * The first wrong answer: the key of the choice, or the id of the mistake that the check has recognised.
   */
  mistake: string | null;
  /**
   * The fewest steps in which a puzzle was solved.
   */
  best_steps: number | null;
}

/**
 * A saved notebook of a lesson.
 */
export interface ListedCopy {
  /**
   * Relative to the learner's folder, with forward slashes.
   */
  path: string;
  /**
   * null if it belongs to no known lesson.
   */
  lesson: string | null;
  /**
   * The Unix time of its latest edit or run. Release 0.10 recorded only some runs, and for earlier ones it is 0.
   */
  worked_at: number;
  /**
   * How many exercises have passed according to its saved outputs.
   */
  passes: number;
  /**
   * Whether it has been run or edited.
   */
  has_work: boolean;
  /**
   * Whether Jupyter's file browser has made it from another, and nobody has worked in it since.
   */
  is_duplicate: boolean;
  /**
   * Whether it was last worked in, or else delivered, under another path: it has been renamed or copied.
   */
  has_moved: boolean;
  /**
   * Equal for notebooks whose cells have the same source.
   */
  checksum: number;
  /**
   * The Unix time at which it was saved.
   */
  modified: number;
  /**
   * The path of its newer version, if it has one.
   */
  update: string | null;
}

/**
 * A lesson, a quiz or another notebook of the course.
 */
export interface Notebook {
  /**
   * The file's name without ``.ipynb``.
   */
  name: string;
  title: string;
  role: "tour" | "lesson" | "quiz" | "extra" | "missing";
  /**
   * Its key in the progress file.
   */
  progressKey: string;
  number: number | null;
  /**
   * How long it takes, or why it cannot be taken.
   */
  note: string;
  steps: Step[];
  /**
   * The ids of the cells that no later step needs.
   */
  skippable: string[];
  quiz?: QuizCells;
}

/**
 * The course, without any learner's progress.
 */
export interface Outline {
  parts: Part[];
  /**
   * As Markdown. A folder without lessons has none.
   */
  glossary?: string;
  /**
   * Why the syllabus is not followed.
   */
  notice?: string;
}

/**
 * A part of the course, or a week of a syllabus. Weeks may share a notebook.
 */
export interface Part {
  title: string;
  /**
   * In words.
   */
  date?: string;
  note?: string;
  notebooks: Notebook[];
}

/**
 * The two cells from which the panel writes a quiz's notebook.
 */
export interface QuizCells {
  heading: string;
  source: string;
}

/**
 * A section of a lesson.
 */
export interface Step {
  /**
   * As in the notebook, without the leading ``##``. Empty for the opening section.
   */
  heading: string;
  title: string;
  /**
   * What it asks of the learner, in one word.
   */
  activity: string;
  /**
   * By question id, the outcomes that count as done.
   */
  required: {
    [k: string]: ("passed" | "wrong" | "crashed" | "not tried")[];
  };
  optional: {
    [k: string]: ("passed" | "wrong" | "crashed" | "not tried")[];
  };
  /**
   * The same for the goals of its drill, if it has one.
   */
  goals?: {
    [k: string]: ("passed" | "wrong" | "crashed" | "not tried")[];
  };
}

export type Role = "tour" | "lesson" | "quiz" | "extra" | "missing";

export interface Entries {
  [k: string]: Entry;
}
