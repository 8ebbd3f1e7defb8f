// The dashboard's messages to and from the kernel.
import { uniqueId } from "../shared/elements.js";
import { startSubshell } from "../shared/subshell.js";
import { save } from "./tables.js";

/** @import { Playback } from "./playback.js" */
/** @import { Answers, Failure, Question } from "../generated/details.js" */
/** @import { Answer, Message, Model, Received } from "./types.js" */

/** The kernel statuses after which no updates arrive: a new kernel does not know this widget. */
const KERNEL_ENDED = ["restarting", "autorestarting", "terminating", "dead"];

export class Connection {
  /**
   * @param {Model} model
   * @param {Playback} playback
   * @param {() => void} redraw
   */
  constructor(model, playback, redraw) {
    this.model = model;
    this.playback = playback;
    this.redraw = redraw;
    /** @type {Map<string, (answer: any) => void>} The requests that await an answer. */
    this.pending = new Map();
    this.isSelecting = false;
    /** When a view that seemed late made it ask for the record, by this machine's clock; 0 once that has come. */
    this.askedAt = 0;
    this.ready = startSubshell(model.widget_manager, model.get("key")).catch(console.warn);
    this.listeners = Object.entries({
      "change:view": this.onView,
      "change:toolbar": redraw,
      "change:marks": redraw,
      "change:past": this.onPast,
      "change:selected": () => this.isSelecting || redraw(),
      "msg:custom": this.onReply,
    });
    for (const [event, listener] of this.listeners) model.on(event, listener);
    this.kernel = model.widget_manager?.kernel;
    this.kernel?.statusChanged.connect(this.onKernelStatus);
    if (!model.get("view").record) this.send({ record: true });
  }

  /** @param {Message} message */
  send(message) {
    this.ready.then(() => this.model.send(message)).catch(console.warn); // the kernel may have ended
  }

  /**
   * @param {string} name Of an action.
   * @param {string} target
   */
  press(name, target, { choice = "", answer = "" } = {}) {
    this.send({ press: name, target, turn: this.model.get("toolbar").turn, choice, answer });
  }

  /**
   * Send a request of the details panel.
   * @template {keyof Answers} Kind
   * @param {Question & {ask: Kind}} question
   * @returns {Promise<Answer<Kind>>}
   */
  ask(question) {
    const id = uniqueId();
    this.send({ ...question, id });
    return new Promise((resolve) => this.pending.set(id, resolve));
  }

  /** A lost connection takes its answers with it. */
  onPast = () => {
    // A view with `stale` has come from the kernel or the server, which will therefore still answer.
    if (this.model.get("past") && (this.playback.kernelEnded || !this.model.get("view").stale)) {
      const error = "The connection was lost, so the outcome is unknown. Check before you try again.";
      for (const resolve of this.pending.values()) resolve(/** @satisfies {Failure} */ ({ error }));
      this.pending.clear();
    }
    this.redraw();
  };

  /** @param {string} key */
  select(key) {
    if (this.model.get("selected") === key) return;
    this.isSelecting = true; // the caller redraws
    this.model.set("selected", key);
    this.isSelecting = false;
    this.ready.then(() => this.model.save_changes());
  }

  onView = () => {
    if (!this.playback.extend(this.model.get("view"))) this.send({ record: true });
    else if (this.playback.isBehind) setTimeout(this.checkClock); // after the rest of a backlog
  };

  checkClock = () => {
    if (!this.playback.isBehind || this.askedAt || this.model.get("past")) return;
    this.askedAt = Date.now() / 1000;
    this.send({ record: true });
  };

  /** @param {Received} reply */
  onReply = ({ record, now, page, answer = "", body = "" }) => {
    const { playback } = this;
    this.pending.get(answer)?.(JSON.parse(body));
    this.pending.delete(answer);
    if (page) save("run.html", "text/html", page);
    if (!record) return;
    // Views also seem late after either clock was set. A reply cannot precede its request, which bounds the skew.
    if (now && this.askedAt) playback.skew = Math.max(playback.skew, this.askedAt - now);
    this.askedAt = 0;
    playback.replace(record);
    if (playback.isLive) playback.advance();
    else playback.go(playback.at);
  };

  /** @type {(kernel: unknown, status: string) => void} */
  onKernelStatus = (_kernel, status) => {
    const { model, playback } = this;
    if (playback.hasEnded || playback.kernelEnded || !KERNEL_ENDED.includes(status)) return;
    playback.kernelEnded = Date.now() / 1000;
    const note = "This is the last known state. Run the cell again for a live view.";
    model.set("toolbar", { ...model.get("toolbar"), buttons: [], armed: null });
    model.set("past", note);
    model.set("view", { ...model.get("view"), changes: [], note });
    this.onPast();
  };

  close() {
    this.kernel?.statusChanged.disconnect(this.onKernelStatus);
    for (const [event, listener] of this.listeners) this.model.off(event, listener);
  }
}
