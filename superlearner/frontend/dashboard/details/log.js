// The Log tab: a sandbox's output, which follows its end until the reader scrolls up or selects text.
import { html, setText } from "../../shared/elements.js";
import { plural } from "../units.js";

/** @import { Details } from "../../generated/details.js" */

export class LogTab {
  /** @param {() => void} redraw */
  constructor(redraw) {
    const label = "Search the log";
    this.search = html("input", { type: "search", placeholder: label, "aria-label": label, oninput: redraw });
    this.count = html("span", { class: "soft" });
    this.output = html("pre", { tabindex: 0, role: "group", "aria-label": "Output", onscroll: redraw });
    this.element = html(
      "div",
      { class: "output" },
      html("div", { class: "row" }, this.search, this.count),
      this.output,
    );
    /** @type {string | null} The search that is shown; null before the log is. */
    this.searched = null;
  }

  /** @param {Details} details */
  draw({ log }) {
    const { output } = this;
    if (log === undefined) {
      this.searched = null;
      return;
    }
    const wanted = this.search.value.toLowerCase();
    const marked = getSelection();
    const isCopying = marked?.type === "Range" && output.contains(marked.anchorNode);
    const isAtEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 8;
    // The log drops its oldest lines, so an update would move what is being read.
    if (wanted === this.searched && (isCopying || !isAtEnd)) return setText(this.count, "paused");
    this.searched = wanted;
    const lines = log ? log.trimEnd().split("\n") : [];
    const found = lines.filter((line) => line.toLowerCase().includes(wanted));
    setText(output, found.join("\n") || (log ? "No line matches." : "No output."));
    setText(
      this.count,
      `${wanted ? `${found.length} of ` : ""}${lines.length} ${plural(lines.length, "line")}`,
    );
    output.scrollTop = output.scrollHeight;
  }
}
