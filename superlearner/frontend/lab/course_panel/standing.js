// Combines the outline with the learner's progress. What counts as done is Python's rule, which the outline carries.
import { countDone } from "../../site/work/progress.js";

/** @import {Notebook, Outline, Step} from "../../generated/course.js" */
/** @import {Progress, SavedEntries} from "../../site/work/progress.js" */
/** @import {Goal, PartStanding, Standing, StepStanding} from "./types.js" */

/** Whether a step is a lesson's opening, and asks only about earlier lessons. @param {Step} step */
const isWarmUp = ({ heading, activity }) => !heading && !activity;

/**
 * @param {Notebook} notebook
 * @param {SavedEntries} entries Its entries in the progress file.
 * @param {number} workedAt When one of its copies was last edited or run.
 * @returns {Standing}
 */
function standing(notebook, entries, workedAt) {
  const isDone = (/** @type {Step["required"]} */ questions) =>
    countDone(questions, entries) === Object.keys(questions).length;
  const isTried = (/** @type {Step} */ step) =>
    Object.keys({ ...step.required, ...step.optional }).some((id) => id in entries);
  // A learner who has gone on without the warm-up has skipped it.
  const isPastWarmUp = notebook.steps.some((step) => !isWarmUp(step) && isTried(step));
  const next = notebook.steps.find((step) => !isDone(step.required) && !(isPastWarmUp && isWarmUp(step)));
  /** @type {(step: Step) => StepStanding["state"]} */
  const state = (step) => {
    if (step === next) return "next";
    const counted = [step.required, step.goals ?? {}, step.optional].find((some) => Object.keys(some).length);
    if (!counted) return "reading";
    return isDone(counted) ? "done" : "open";
  };
  const required = Object.assign({}, ...notebook.steps.map((step) => step.required));
  return {
    ...notebook,
    steps: notebook.steps.map((step) => ({
      ...step,
      state: state(step),
      reached: countDone(step.goals ?? {}, entries),
    })),
    done: countDone(required, entries),
    all: Object.keys(required).length,
    workedAt: Math.max(workedAt, ...Object.values(entries).map((entry) => entry.passed_at ?? 0)),
  };
}

/**
 * @param {Outline} outline
 * @param {Progress} progress
 * @param {Map<string | null, number>} lastWorked By notebook name.
 * @returns {PartStanding[]}
 */
export function withProgress(outline, progress, lastWorked = new Map()) {
  /** @type {Map<string, Standing>} Weeks that set the same steps of a notebook get the same object. */
  const known = new Map();
  const standingOf = (/** @type {Notebook} */ one) => {
    const key = JSON.stringify([one.name, one.steps.map(({ heading }) => heading)]);
    const found =
      known.get(key) ??
      standing(one, progress.lessons?.[one.progressKey] ?? {}, lastWorked.get(one.name) ?? 0);
    known.set(key, found);
    return found;
  };
  return outline.parts.map((part) => ({ ...part, notebooks: part.notebooks.map(standingOf) }));
}

/**
 * Return a notebook's entry. If weeks set different steps of it, that is the last one that the learner has begun.
 * @param {Standing[]} notebooks
 * @param {string | undefined} name
 */
export function entryOf(notebooks, name) {
  const entries = notebooks.filter((one) => one.name === name);
  return entries.findLast((one) => one.done) ?? entries[0];
}

/** @param {Standing} notebook */
export const isComplete = ({ done, all }) => all > 0 && done === all;

/** @param {Standing} notebook */
export const isStarted = ({ done, workedAt }) => done > 0 || workedAt > 0;

/** @param {Standing} notebook */
const nextStep = (notebook) => notebook.steps.find((step) => step.state === "next");

/** Return the notebooks that count: the lessons, or the extras where there is no lesson. @param {Standing[]} notebooks */
export function counted(notebooks) {
  const graded = (/** @type {Notebook["role"]} */ role) =>
    [...new Set(notebooks)].filter((one) => one.role === role && one.all);
  return graded("lesson").length ? graded("lesson") : graded("extra");
}

/**
 * Return the first unfinished step, from the open notebook onwards, or else from the lesson that was worked on last.
 * @param {Standing[]} notebooks
 * @param {Standing | undefined} open
 * @param {boolean} hasRun Whether a cell of the open notebook has been run.
 * @returns {Goal | undefined} Undefined when everything is done.
 */
export function goalOf(notebooks, open, hasRun) {
  const lessons = counted(notebooks);
  const started = lessons.filter(isStarted);
  const tour = notebooks.find((one) => one.role === "tour");
  if (tour && !started.length && (!open || (open === tour && !hasRun))) return { notebook: tour };

  const isAnchor = open?.all && open.role !== "quiz";
  const [latest] = started.toSorted((a, b) => b.workedAt - a.workedAt);
  const anchor = isAnchor ? open : entryOf(notebooks, latest?.name);
  const onwards = lessons.slice(Math.max(0, lessons.indexOf(anchor)));
  const unfinished = [anchor, ...onwards, ...lessons].filter((one) => one && !isComplete(one));
  // Skipped warm-ups come last.
  const notebook = unfinished.find((one) => one && nextStep(one)) ?? unfinished[0];
  if (!notebook) return undefined;
  const step = nextStep(notebook);
  const hasSkipped = notebook.steps.some((one) => isWarmUp(one) && one.state === "open");
  return { notebook, step: entryOf(notebooks, notebook.name).done || hasSkipped ? step : undefined };
}

/**
 * Return the first lesson of the syllabus that Continue passes over, because it has not been added yet.
 * @param {Standing[]} notebooks
 * @param {Goal | undefined} goal
 */
export function passedOver(notebooks, goal) {
  if (goal && goal.notebook.role !== "lesson") return undefined;
  const earlier = goal ? notebooks.slice(0, notebooks.indexOf(goal.notebook)) : notebooks;
  return earlier.find((one) => one.role === "missing");
}
