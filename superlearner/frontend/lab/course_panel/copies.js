// Applies the rule of `shared/current_copy.js` to the saved notebooks and to those that are open in this page.
import { copiesOf, lessonOf } from "../../shared/current_copy.js";
import { sourceOf } from "../cell_parts.js";

/** @import {SavedCopy, Source} from "./sources.js" */

export class Copies {
  /** @type {string[]} The names of the course's notebooks. */
  lessons = [];
  /** @type {SavedCopy[]} */
  #saved = [];
  /** @type {any[]} The panels that have had the focus, the latest first. */
  #used = [];
  #notebooks;
  #source;

  /**
   * @param {any} notebooks JupyterLab's notebook tracker.
   * @param {Source} source
   */
  constructor(notebooks, source) {
    this.#notebooks = notebooks;
    this.#source = source;
    const note = () => {
      const current = notebooks.currentWidget;
      this.#used = [...new Set([current, ...this.#used])].filter((panel) => panel && !panel.isDisposed);
    };
    note();
    notebooks.currentChanged.connect(note);
  }

  /** List the saved copies of these lessons. @param {string[]} lessons */
  async load(lessons) {
    this.#saved = await this.#source.copies(lessons);
    this.lessons = lessons;
  }

  /** Return the path of a lesson's current copy, or else where one would be. @param {string} lesson */
  async pathOf(lesson) {
    // A file may have been renamed outside this page. If the server is away, an open notebook can still be shown.
    await this.load(this.lessons).catch(console.warn);
    return this.byLesson().get(lesson)?.[0] ?? `${this.#source.prefix}${lesson}.ipynb`;
  }

  /**
   * Return the facts about an open notebook. It may be newer than the list, or be one that only the site has.
   * @param {any} panel
   * @returns {SavedCopy}
   */
  of(panel) {
    const { path } = panel.context;
    const saved = this.#saved.find((copy) => copy.path === path);
    if (saved) return saved;
    const cells = panel.content.widgets.filter((/** @type {any} */ cell) => cell.model.type === "code");
    const lesson = lessonOf(cells.map(sourceOf).join("\n"), path, this.lessons);
    return { path, lesson, judged_at: 0, passes: 0, has_work: false, modified: 0 };
  }

  /** Return, for each lesson that has copies, their paths with the current one first. */
  byLesson() {
    // The tabs that JupyterLab has restored in the background have no order of their own.
    const restored = this.#notebooks.filter((/** @type {any} */ panel) => !this.#used.includes(panel));
    const used = this.#used.filter((panel) => !panel.isDisposed);
    const open = [...used, ...restored].map((panel) => this.of(panel));
    const all = [...new Map([...this.#saved, ...open].map((copy) => [copy.path, copy])).values()];
    return new Map(
      this.lessons.map((lesson) => {
        const ranked = copiesOf(lesson, open.slice(used.length));
        const openPaths = [...open.slice(0, used.length), ...ranked].map((copy) => copy.path);
        return [lesson, copiesOf(lesson, all, openPaths).map((copy) => copy.path)];
      }),
    );
  }
}
