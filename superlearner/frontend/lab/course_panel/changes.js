// Notices when progress may have changed. There is no timer, because a hub may count any request as activity.
import { closest } from "../../shared/elements.js";
import { IMPORTED } from "../../site/work/controls.js";

/** Milliseconds after an input to a widget during which the kernel may still be handling it. */
const HANDLING = 3000;
/** Milliseconds without output after which a command may have finished. */
const PAUSE = 500;
/** The classes of the card of a drill's goal that has been reached. */
const REACHED_GOAL = "sl-goal-card sl-reached";

/**
 * Call `changed` after a cell has run, a widget has handled an input, a goal has been reached, or work has been imported.
 * @param {any} notebooks JupyterLab's notebook tracker.
 * @param {any} NotebookActions
 * @param {() => void} changed
 */
export function onProgress(notebooks, NotebookActions, changed) {
  NotebookActions.executed.connect(changed);
  document.addEventListener(IMPORTED, changed);

  // Live views keep a kernel busy all the time, so only the replies that follow an input count. A kernel that is
  // running a cell may reply late, so the first one always does.
  /** @type {number | undefined} */
  let inputAt;
  const onInput = (/** @type {Event} */ event) => {
    if (closest(event, ".jp-OutputArea")) inputAt = performance.now();
  };
  for (const type of ["click", "keydown", "change"])
    document.addEventListener(type, onInput, { capture: true });
  const onMessage = (/** @type {any} */ _, /** @type {any} */ { content }) => {
    // A drill's goal may be reached long after the click. It is saved before its card is updated.
    if (String(content.data?.state?.value).includes(REACHED_GOAL)) changed();
    if (inputAt === undefined || content.execution_state !== "idle") return;
    if (performance.now() > inputAt + HANDLING) inputAt = undefined;
    changed();
  };
  const follow = (/** @type {any} */ panel) => void panel.sessionContext.iopubMessage.connect(onMessage);
  notebooks.forEach(follow);
  notebooks.widgetAdded.connect((/** @type {any} */ _, /** @type {any} */ panel) => follow(panel));
}

/**
 * Call `changed` when the output of a terminal that is in use pauses: a command may have added a lesson or a syllabus.
 * @param {any} shell JupyterLab's shell.
 * @param {() => void} changed
 */
export function onTerminalCommand(shell, changed) {
  let timer = 0;
  const onMessage = (/** @type {any} */ _, /** @type {any} */ { type, content }) => {
    // Only whole lines count, and not the echo of each key.
    if (type !== "stdout" || !String(content).includes("\n")) return;
    clearTimeout(timer);
    timer = window.setTimeout(changed, PAUSE);
  };
  // A signal connects each function once.
  const follow = () => shell.currentWidget?.content?.session?.messageReceived?.connect(onMessage);
  shell.currentChanged.connect(follow);
  follow();
}
