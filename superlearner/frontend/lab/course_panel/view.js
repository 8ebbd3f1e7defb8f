// Draws the Course panel.
import { button, html, isOutdated } from "../../shared/elements.js";
import { counted, isComplete, isStarted, passedOver } from "./standing.js";

/** @import {Step} from "../../generated/course.js" */
/** @import {Goal, PartStanding, Standing, StepStanding} from "./types.js" */

/**
 * @typedef {object} Actions
 * @property {(notebook: Standing, step?: Step) => void} open
 * @property {(goal: Goal) => void} resume
 * @property {() => void} retry
 * @property {() => void} openUpdate
 * @property {() => void} openGlossary
 */

const WATCHED = "Your teacher sees your progress.";
const STATES = { done: "done", next: "next to do", open: "not done", reading: "reading" };

/** @type {(name: string, ...children: (Node | string)[]) => HTMLElement} */
const span = (name, ...children) => html("span", { class: `sl-course-${name}` }, ...children);

/** Not a `header`, which axe takes for a second banner of the page. @param {Node[]} children */
const topOfPanel = (...children) => html("div", { class: "sl-course-top" }, ...children);

/** @param {string} path */
const fileName = (path) => html("p", { class: "sl-course-file" }, `File: ${path}`);

/** @param {string} text */
const remark = (text) => html("p", { class: "sl-course-remark" }, text);

/** Return a function that numbers the repetitions of a name: weeks may share a title, or a lesson. */
function keyMaker() {
  /** @type {Map<string, number>} */
  const uses = new Map();
  return (/** @type {string} */ name) => {
    const count = (uses.get(name) ?? 0) + 1;
    uses.set(name, count);
    return count > 1 ? `${name} #${count}` : name;
  };
}

/** @type {(done: number, all: number) => string} */
const share = (done, all) => `--share: ${all ? done / all : 0}`;

/** @param {Standing[]} lessons */
const completed = (lessons) => `${lessons.filter(isComplete).length} of ${lessons.length}`;

export class CourseView {
  /** @type {Map<string, boolean>} By key, the parts that the learner has opened or closed. */
  #unfolded = new Map();
  /** @type {string | undefined} */
  #openName;
  /** Whether a hub's teacher gets a copy of the progress. */
  isWatched = false;

  /**
   * @param {HTMLElement} node
   * @param {Actions} actions
   */
  constructor(node, actions) {
    this.node = node;
    this.actions = actions;
  }

  /** Show a message in place of the course. @param {string} text */
  say(text, { retry = false } = {}) {
    if (!isOutdated(this.node, text)) return;
    const header = topOfPanel(html("h2", {}, "Course"), html("p", { role: "status" }, text));
    if (retry) header.append(button("Try again", this.actions.retry, { class: "sl-course-continue" }));
    this.node.replaceChildren(header);
  }

  /**
   * @param {PartStanding[]} parts
   * @param {Standing | undefined} open
   * @param {Goal | undefined} goal
   * @param {string} [notice]
   */
  draw(parts, open, goal, notice) {
    if (!isOutdated(this.node, [parts, open?.name, goal?.notebook.name, notice, this.isWatched])) return;
    const hasMoved = open?.name !== this.#openName;
    this.#openName = open?.name;
    const shown = open ?? goal?.notebook ?? parts[0].notebooks[0];
    const list = html("nav", { "aria-label": "Lessons" });
    const partKey = keyMaker();
    const notebookKey = keyMaker();
    const keyed = parts.map((part) => ({ part, key: partKey(part.title) }));
    // Of the weeks that share the notebook, prefer one that the learner has opened.
    const holders = keyed.filter(({ part }) => part.notebooks.includes(shown));
    const holder = holders.find(({ key }) => this.#unfolded.get(key)) ?? holders[0];
    // The first one unfolds by default. A later one is the holder only while that choice is remembered.
    if (holder && hasMoved && holder === holders[0]) this.#unfolded.delete(holder.key);
    for (const { part, key } of keyed) {
      const hasShown = part === holder?.part;
      const rows = part.notebooks.map((one) =>
        this.#notebook(one, notebookKey(one.name), hasShown && one === open),
      );
      list.append(this.#part(part, key, rows, this.#unfolded.get(key) ?? hasShown));
    }

    const focused = this.node.querySelector(":focus")?.getAttribute("data-key");
    const scrolled = this.node.querySelector("nav")?.scrollTop ?? 0;
    const notebooks = parts.flatMap((part) => part.notebooks);
    const header = this.#header(counted(notebooks), goal);
    const missing = passedOver(notebooks, goal);
    if (missing) header.append(remark(`${missing.title} is in your syllabus, but has not been added yet.`));
    if (notice) header.append(remark(notice));
    if (this.isWatched) header.append(html("p", { class: "sl-course-watched" }, WATCHED));
    if (open?.hasUpdate) header.append(this.#update());
    const glossary = button("Glossary", this.actions.openGlossary, {
      class: "sl-course-glossary",
      "data-key": "glossary",
    });
    this.node.replaceChildren(header, list, glossary);
    list.scrollTop = scrolled;
    if (hasMoved) this.reveal();
    const successor = focused && this.node.querySelector(`[data-key="${CSS.escape(focused)}"]`);
    if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
  }

  /** Scroll to the open notebook. */
  reveal() {
    this.node.querySelector(".sl-course-current")?.scrollIntoView({ block: "nearest" });
  }

  /**
   * @param {Standing[]} lessons
   * @param {Goal | undefined} goal
   */
  #header(lessons, goal) {
    const heading = html("div", { class: "sl-course-heading" }, html("h2", {}, "Course"));
    const header = topOfPanel(heading);
    if (lessons.length) {
      heading.append(
        span("aside", `${completed(lessons)} ${lessons.length > 1 ? "lessons" : "lesson"} done`),
      );
      const bars = lessons.map(({ done, all }) => html("i", { style: share(done, all) }));
      header.append(html("div", { class: "sl-course-meter", "aria-hidden": true }, ...bars));
    }
    if (goal) {
      const { notebook, step } = goal;
      const verb = notebook.done || lessons.some(isStarted) ? "Continue" : "Start";
      const label = html("b", {}, verb);
      // A teacher's lesson may have the same number as one of the course, and a step's title does not say which.
      const isShared = lessons.some((one) => one.number === notebook.number && one.name !== notebook.name);
      const which = isShared && step ? notebook.title : `lesson ${notebook.number}`;
      if (notebook.number) label.append(html("span", {}, ` · ${which}`));
      const place = notebook.role === "tour" ? "The tour" : (step ?? notebook).title;
      const onclick = () => this.actions.resume(goal);
      const attributes = { class: "sl-course-continue", "data-key": "continue", onclick };
      header.append(html("button", attributes, label, " ", html("span", {}, place)));
      // An open notebook's file is named in its row.
      if (notebook.file && notebook.file !== notebook.openFile) header.append(fileName(notebook.file));
    }
    return header;
  }

  #update() {
    return html(
      "div",
      { class: "sl-course-update", role: "status" },
      html("p", {}, "This lesson has a new version. Your work stays in this copy."),
      button("Open the new version", this.actions.openUpdate, {
        class: "sl-course-open-update",
        "data-key": "update",
      }),
    );
  }

  /**
   * @param {PartStanding} part
   * @param {string} key
   * @param {HTMLElement[]} rows
   * @param {boolean} isUnfolded
   */
  #part({ title, date, note, notebooks }, key, rows, isUnfolded) {
    const [label, name] = title.split(/: (.*)/);
    const above = [name && label, date].filter(Boolean).join(" · ");
    const heading = name || label;
    const words = above ? [html("small", {}, above), " ", heading] : [heading];
    const lessons = counted(notebooks);
    const summary = html(
      "summary",
      { "data-key": key, onclick: () => this.#unfolded.set(key, !details.open) },
      span("title", ...words),
      span("aside", lessons[0]?.role === "lesson" ? completed(lessons) : ""),
    );
    const details = html("details", { open: isUnfolded }, summary, html("ol", {}, ...rows));
    if (note) summary.after(remark(note));
    return details;
  }

  /**
   * @param {Standing} notebook
   * @param {string} key
   * @param {boolean} isOpen
   */
  #notebook(notebook, key, isOpen) {
    const { title, number, note, done, all } = notebook;
    const isDone = isComplete(notebook);
    const isMissing = notebook.role === "missing";
    const sign = notebook.role === "quiz" ? "?" : `${number ?? ""}`;
    const ring = html(
      "span",
      { class: `sl-course-mark ring ${isDone ? "done" : ""}`, style: share(done, all), "aria-hidden": true },
      isDone ? "" : sign,
    );
    const progress = `${done} of ${all}`;
    const isBegun = done && !isDone;
    // The name begins with the visible text, which is what users of voice control say.
    const facts = [note, all ? `${progress} done` : ""];
    const spoken = [number ? `${number}. ${title}` : title, ...(isBegun ? facts.toReversed() : facts)];
    const attributes = {
      class: "sl-course-notebook",
      "data-key": key,
      "aria-current": isOpen ? "page" : undefined,
      "aria-label": spoken.filter(Boolean).join(", "),
      "aria-disabled": isMissing ? "true" : undefined,
      onclick: () => isMissing || this.actions.open(notebook),
    };
    const aside = span("aside", isBegun ? progress : note);
    const row = html("li", {}, html("button", attributes, ring, " ", span("title", title), " ", aside));
    if (isOpen) row.className = "sl-course-current";
    if (isOpen && notebook.openFile) row.append(fileName(notebook.openFile));
    if (isOpen && !notebook.quiz && notebook.steps.length) {
      row.append(html("ol", {}, ...notebook.steps.map((step) => this.#step(notebook, step))));
    }
    return row;
  }

  /**
   * @param {Standing} notebook
   * @param {StepStanding} step
   */
  #step(notebook, step) {
    const { state, title, activity } = step;
    const attributes = {
      class: `sl-course-step ${state}`,
      "data-key": `${notebook.name}/${step.heading}`,
      onclick: () => this.actions.open(notebook, step),
    };
    const mark = html("span", { class: `sl-course-mark ${state}`, role: "img", "aria-label": STATES[state] });
    const goals = step.goals && `${step.reached} of ${Object.keys(step.goals).length} goals`;
    const aside = span("aside", state === "done" ? "" : (goals ?? activity));
    return html("li", {}, html("button", attributes, mark, span("title", title), aside));
  }
}
