// Evidence on the card of a failed check: the bars of clients' operations, a story of steps, and rows of the picture.
import { html, textWidth } from "../shared/elements.js";
import { tile } from "./picture.js";

/** @import { BarView, GridView, RowView, StoryStepView } from "../generated/debugger.js" */

/** In pixels. Rows that would take more than `MAX_SHARE` of the width go below their sentences. */
const COLUMN = { least: 44, alone: 76, most: 190, only: 260, padding: 12, gap: 7 };
const WIDEST_LABEL = 130;
const MAX_SHARE = 0.56;
/** In characters. A longer value unfolds with its step. */
const MAX_VALUE = 52;

/**
 * @param {BarView[]} bars
 * @param {number | null} selected The index of an operation.
 * @param {(operation: number) => void} onSelect
 */
export function drawBars(bars, selected, onSelect) {
  const last = Math.max(...bars.map(({ columns }) => columns[1]));
  const rows = bars.flatMap(({ operation, client, call, result, span, columns: [from, to], marked }, row) => {
    /** @type {(columns: string) => string} The first column has the clients' names. */
    const at = (columns) => `grid-row:${row + 1};grid-column:${columns}`;
    const bar = {
      type: "button",
      class: `bar ${marked ? "marked" : ""}`,
      style: at(`${from + 2}/${to + 2}`),
      "aria-label": `${client}: ${call}${result && ` → ${result}`}, ${span}`,
      "aria-expanded": operation === selected,
      "data-key": `operation ${operation}`,
      onclick: () => onSelect(operation),
    };
    return [
      html("b", { style: at("1") }, client),
      html("button", bar, call, result && " → ", html("b", {}, result)),
      html("span", { class: "soft", style: at(`${to + 2}/-1`) }, span),
    ];
  });
  const style = `grid-template-columns:max-content repeat(${last}, minmax(14px, auto)) auto`;
  return html("div", { class: "bars", role: "group", "aria-label": "Operations", style }, ...rows);
}

/** Rows of a picture whose columns line up, wherever each row is placed. */
class StateRows {
  /**
   * @param {GridView} grid
   * @param {number} least The least width of a column.
   */
  constructor(grid, least) {
    const most = grid.columns.length === 1 ? COLUMN.only : COLUMN.most;
    this.titles = grid.columns.map(({ label, numbered }) => (numbered ? `${grid.heading} ${label}` : label));
    this.widths = this.titles.map((title, column) => {
      const cells = grid.rows.map(({ boxes }) => boxes[column].cell ?? ["", ""]);
      const needed = cells.flatMap(([text, tag]) => [textWidth(text, 12, 600), textWidth(tag, 12)]);
      const width = Math.max(textWidth(title, 12), Math.max(...needed) + COLUMN.padding);
      return Math.ceil(Math.min(most, Math.max(least, width)));
    });
    const labels = ["afterwards", ...grid.rows.flatMap(({ label, note }) => [label, note])];
    this.labelWidth = Math.ceil(
      Math.min(WIDEST_LABEL, Math.max(...labels.map((text) => textWidth(text, 12))) + 6),
    );
    this.width = this.widths.reduce((sum, width) => sum + width + COLUMN.gap, this.labelWidth);
  }

  /** @type {(label: (Node | string)[], cells: (Node | string)[], marks?: boolean[]) => HTMLElement} */
  line(label, cells, marks = []) {
    const places = cells.map((cell, column) =>
      html(
        "span",
        { class: marks[column] ? "marked" : "", style: `width:${this.widths[column]}px` },
        cell,
        " ",
      ),
    );
    const who = html("span", { class: "who", style: `width:${this.labelWidth}px` }, ...label, " ");
    return html("span", { class: "state" }, who, ...places);
  }

  /** @param {string} title */
  heading(title) {
    return this.line([title], this.titles);
  }

  /** @param {RowView} row */
  row({ label, note, tone, boxes }) {
    return this.line(
      [html("span", {}, label), " ", html("small", { class: `tone-${tone}` }, note)],
      boxes.map((box) => tile(box, false, false)),
      boxes.map(({ marked }) => Boolean(marked)),
    );
  }
}

/** @type {(step: StoryStepView, isOpen: boolean) => HTMLElement} */
function wordsOf({ sentence, fields }, isOpen) {
  const tags = /** @type {const} */ ({ plain: "span", name: "b", value: "code" });
  const named = fields.map(([name, value]) => {
    const shown = isOpen || value.length <= MAX_VALUE ? value : `${value.slice(0, MAX_VALUE)}…`;
    return html("span", {}, name && `${name} `, html("code", {}, shown), " ");
  });
  return html(
    "span",
    { class: "words" },
    html("span", {}, ...sentence.map(([kind, text]) => html(tags[kind], {}, text)), " "),
    html("span", { class: "named" }, ...named),
  );
}

/**
 * A story, each step with its member's row. The picture's other rows follow.
 * @param {{story: StoryStepView[], picture: GridView | null}} evidence
 * @param {object} options
 * @param {string} options.about The words above the steps.
 * @param {number} options.width
 * @param {number | null} options.selected A step of the run.
 * @param {Node | string} options.code What is shown below the selected step.
 * @param {(step: number) => void} options.onSelect
 */
export function drawStory({ story, picture }, { about, width, selected, code, onSelect }) {
  const states = picture && new StateRows(picture, story.length ? COLUMN.least : COLUMN.alone);
  const rows = picture?.rows.map((row) => states?.row(row) ?? "") ?? [];
  const steps = story.flatMap((each) => {
    const isOpen = each.step === selected;
    const control = { type: "button", "data-key": `step ${each.step}`, "aria-expanded": isOpen };
    const step = html(
      "button",
      { ...control, class: "story-line", onclick: () => onSelect(each.step) },
      html("span", { class: "number" }, html("span", { class: "unseen" }, "Step "), `${each.step} `),
      wordsOf(each, isOpen),
      each.row === null ? "" : rows[each.row],
    );
    return isOpen ? [step, code] : [step];
  });
  const ending = rows.filter((_, number) => !story.some(({ row }) => row === number));
  /** @type {(kind: string, words: string, ...states: (Node | string)[]) => HTMLElement} */
  const line = (kind, words, ...states) =>
    html(
      "div",
      { class: `story-line ${kind}` },
      html("span"),
      html("span", { class: "soft" }, words),
      html("span", { class: "states" }, ...states),
    );

  const isStacked = (states?.width ?? 0) > width * MAX_SHARE;
  const layout = { class: `story ${isStacked ? "stacked" : ""}`, style: `--states:${states?.width ?? 0}px` };
  if (!story.length)
    return html(
      "div",
      { class: "story alone" },
      line("heading", "", states?.heading("at the end") ?? "", ...ending),
    );
  return html(
    "div",
    layout,
    line("heading", about, states?.heading("afterwards") ?? ""),
    ...steps,
    ending.length ? line("ending", "At the end of the run", ...ending) : "",
  );
}
