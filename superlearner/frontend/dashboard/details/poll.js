// Keeps the details of one selection up to date. It asks only when it is drawn, so a closed panel sends nothing.

/** @import { Connection } from "../connection.js" */
/** @import { Details } from "./types.js" */

/** Milliseconds from an answer to the next request. */
const INTERVAL = 1000;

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
    this.isPending = false;
    this.timer = 0;
  }

  /** Ask if the question has changed or the answer is old, one request at a time. @param {object} question */
  async update(question) {
    const text = JSON.stringify(question);
    if (this.isPending || (text === this.asked && !this.isDue)) return;
    clearTimeout(this.timer);
    this.asked = text;
    this.isDue = false;
    this.isPending = true;
    this.details = await this.connection.ask("details", question);
    this.isPending = false;
    this.timer = setTimeout(() => {
      this.isDue = true;
      this.redraw();
    }, INTERVAL);
    this.redraw();
  }
}
