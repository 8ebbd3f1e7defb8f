// A page of the readable edition: its questions, charts and puzzle.
import chart from "../chart/chart.js";
import { holdAnchor } from "./anchor.js";
import { addDrawerButtons } from "./drawers.js";
import { offerEnlarging } from "./enlarge.js";
import { linkToLessons } from "./lesson_links.js";
import { play } from "./puzzle.js";
import { focusWhatScrolls } from "./scrolling.js";
import { installServiceWorker } from "./storage.js";
import { followTheme } from "./theme.js";

/** @param {Element} question Judge a pressed choice, and open the answer with its experiment's result. */
function ask(question) {
  const buttons = [...question.querySelectorAll("button")];
  const answer = question.querySelector("details");
  const judged = buttons.some((button) => "right" in button.dataset);
  for (const button of buttons) {
    button.addEventListener("click", () => {
      for (const other of buttons) other.ariaPressed = String(other === button);
      question.classList.add("answered");
      const verdict = "right" in button.dataset ? "Right." : "Not quite.";
      if (judged) question.querySelector("[role=status]")?.replaceChildren(verdict);
      answer?.setAttribute("open", "");
    });
  }
  answer?.addEventListener("toggle", () => {
    if (!answer.open) return;
    const about = CSS.escape(question.getAttribute("data-about") ?? "");
    for (const result of document.querySelectorAll(`.result[data-about="${about}"]`)) {
      result.setAttribute("open", "");
    }
  });
}

/** @param {HTMLElement} place Draw a recorded chart in place of its text version, which stays available. */
function drawChart(place) {
  const state = { ...JSON.parse(place.dataset.chart ?? "{}"), library: "" };
  // An empty bundle makes the chart fetch BokehJS from the site.
  const library = { get: () => new DataView(new ArrayBuffer(0)) };
  const model = {
    get: (/** @type {string} */ name) => state[name],
    widget_manager: { get_model: () => library },
    on() {},
    send() {},
  };
  const text = document.createElement("details");
  const summary = Object.assign(document.createElement("summary"), { textContent: "The chart as text" });
  text.append(summary, ...place.children);
  place.after(text);
  chart.render({ model, el: place });
}

/** BokehJS is larger than the rest of a page, so it loads only when the reader comes near a chart. */
const approaching = new IntersectionObserver(
  (entries) => {
    for (const { target } of entries.filter((entry) => entry.isIntersecting)) {
      approaching.unobserve(target);
      drawChart(/** @type {HTMLElement} */ (target));
    }
  },
  { rootMargin: "1500px" },
);

/** Paper cannot be clicked, so open the folded text that the author has marked. The rest may be answers. */
function unfoldForPrinting() {
  const folded = document.querySelectorAll("article details[data-print]:not([open])");
  for (const details of folded) details.setAttribute("open", "");
  const refold = () => {
    for (const details of folded) details.removeAttribute("open");
  };
  addEventListener("afterprint", refold, { once: true });
}

followTheme();
holdAnchor();
addDrawerButtons();
offerEnlarging();
focusWhatScrolls();
// Sphinx makes the names of the course's parts headings, but gives them no level.
for (const caption of document.querySelectorAll(".caption[role=heading]")) caption.ariaLevel = "2";
// In a puzzle's frame JupyterLite does this, and would replace a worker that appears while it starts.
if (!document.querySelector(".player")) installServiceWorker();
addEventListener("beforeprint", unfoldForPrinting);
for (const question of document.querySelectorAll(".question")) ask(question);
for (const place of document.querySelectorAll("[data-chart]")) approaching.observe(place);
for (const frame of document.querySelectorAll(".player iframe")) {
  linkToLessons(/** @type {HTMLIFrameElement} */ (frame));
  play(/** @type {HTMLIFrameElement} */ (frame));
}
