// The static site's landing page: plays its recordings, shows the learner's progress, and warns if it cannot be saved.
import { linkToWork } from "./continue_link.js";
import { canStore, installServiceWorker, NOT_SAVED, storedJson } from "./storage.js";
import { followTheme } from "./theme.js";
import { countDone } from "./work/progress.js";

async function showProgress() {
  const base = new URL(".", location.href).pathname;
  const stored = await storedJson(base, "progress.json");
  linkToWork(base, stored).catch(console.warn);
  for (const item of document.querySelectorAll("li")) {
    const required = JSON.parse(item.dataset.steps ?? "{}");
    const all = Object.keys(required).length;
    if (!all) continue;
    const done = countDone(required, stored?.lessons?.[item.dataset.lesson ?? ""] ?? {});
    const bar = Object.assign(document.createElement("progress"), { max: all, value: done });
    bar.ariaHidden = "true";
    const label = Object.assign(document.createElement("span"), { className: "done" });
    label.append(`${done === all ? "✓ " : ""}${done} of ${all} `, bar);
    item.querySelector(".done")?.remove();
    item.querySelector(".actions")?.prepend(label);
  }
}

const prefersStill = matchMedia("(prefers-reduced-motion: reduce)").matches;

/** Let a button switch between the tour's still and its animation. */
function playTour() {
  const figure = document.getElementById("tour");
  const image = figure?.querySelector("img");
  const button = figure?.querySelector("button");
  if (!image || !button) return;
  const still = image.src;
  const show = (/** @type {boolean} */ moving) => {
    image.src = moving ? (image.dataset.animation ?? still) : still;
    button.textContent = moving ? "Stop the recording" : "Play the recording";
  };
  button.addEventListener("click", () => show(image.src === still));
  button.hidden = false;
  show(!prefersStill);
}

/** Press the walkthrough's Play button once it is drawn and on screen, unless the reader prefers still pages. */
function playWalkthrough() {
  const place = document.getElementById("walkthrough");
  if (!place || prefersStill) return;
  const drawn = new MutationObserver(press);
  function press() {
    const play = [...(place?.querySelectorAll("button") ?? [])].find((button) =>
      /^\W*Play/.test(button.ariaLabel ?? button.textContent),
    );
    if (!play) return;
    drawn.disconnect();
    play.click();
  }
  const onScreen = new IntersectionObserver(
    (entries) => {
      if (!entries.at(-1)?.isIntersecting) return;
      onScreen.disconnect();
      drawn.observe(place, { childList: true, subtree: true });
      press();
    },
    { rootMargin: "0px 0px -30%" },
  );
  onScreen.observe(place);
}

// With the service worker already installed, a lesson starts Python immediately.
const registered = installServiceWorker();
followTheme();
playTour();
playWalkthrough();

// The Back button and a switch of tabs return to this page without reloading it.
document.addEventListener("visibilitychange", showProgress);
showProgress();

const warning = document.getElementById("warning");
if (warning && !((await canStore()) && (await registered))) {
  warning.textContent = NOT_SAVED;
  warning.hidden = false;
}
