// Keeps the details of one selection up to date. It asks only when it is drawn, so a closed panel sends nothing.

/** @import { Connection } from "../connection.js" */
/** @import { Details, NodeQuestion, SandboxQuestion } from "../../generated/details.js" */

/** Milliseconds from an answer to the next request. */
const INTERVAL = 1000;
/** Milliseconds without an answer after which the details count as old, and after which the request counts as lost. */
const LATE = 4000;
const LOST = 30_000;

export class Poll {
  /**
   * @param {Connection} connection
   * @param {() => void} redraw
   */
  constructor(connection, redraw) {
    this.connection = connection;
    this.redraw = redraw;
    /** @type {Details | null} */
    this.details = null;
    this.asked = "";
    this.isDue = true;
    /** When the pending request was sent, by `performance.now()`; 0 if there is none. */
    this.sentAt = 0;
    this.timer = 0;
  }

  get waited() {
    return this.sentAt && performance.now() - this.sentAt;
  }

  /** Says that the details are old, if they are. */
  get warning() {
    return this.waited > LATE
      ? `The details have not been updated for ${Math.round(this.waited / 1000)} s.`
      : "";
  }

  /** Ask if the question has changed or the answer is old, one request at a time. @param {NodeQuestion | SandboxQuestion} question */
  async update(question) {
    const text = JSON.stringify(question);
    const shouldAsk = this.sentAt ? this.waited > LOST : this.isDue || text !== this.asked;
    if (!shouldAsk) return;
    clearTimeout(this.timer);
    this.asked = text;
    this.isDue = false;
    const sentAt = performance.now();
    this.sentAt = sentAt;
    const details = await this.connection.ask(question);
    if (this.sentAt !== sentAt) return;
    this.details = details;
    this.sentAt = 0;
    this.timer = setTimeout(() => {
      this.isDue = true;
      this.redraw();
    }, INTERVAL);
    this.redraw();
  }
}
