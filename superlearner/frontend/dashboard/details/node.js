// The details of a node.
import { html } from "../../shared/elements.js";
import { inOrder } from "../../stage/state.js";
import { nodeIn } from "../keys.js";
import { refill } from "../refill.js";
import { facts, note } from "./parts.js";

/** @import { Toolbar } from "../toolbar.js" */
/** @import { OldInstanceRow, SandboxRow } from "../../generated/stage.js" */
/** @import { Details, NodeQuestion } from "../../generated/details.js" */

export class NodeDetails {
  /** @param {Toolbar} toolbar */
  constructor({ playback, selection }) {
    this.playback = playback;
    this.selection = selection;
    /** @type {NodeQuestion} */
    this.question = { ask: "details", key: selection.key };
    this.facts = html("div");
    this.lists = html("div");
    const attributes = { class: "content", tabindex: 0, role: "group", "aria-label": "The node" };
    this.element = html("div", attributes, this.facts, this.lists);
  }

  /** @type {(details: Details | null, whyNone: string) => void} */
  draw(details, whyNone) {
    const message = details ? details.error : whyNone;
    refill(this.facts, [details?.facts, message], () => [note(message), facts(details?.facts ?? [])]);

    const { sandboxes, left } = this.playback.state;
    const here = (/** @type {Record<string, SandboxRow | OldInstanceRow>} */ rows) =>
      Object.keys(rows).filter((id) => rows[id].node === nodeIn(this.question.key));
    const lists = {
      Sandboxes: here(sandboxes),
      "Previously here": here(left),
      Replicas: details?.replicas ?? [],
    };
    refill(this.lists, lists, () =>
      Object.entries(lists)
        .filter(([title, ids]) => ids.length || title === "Sandboxes")
        .flatMap(([title, ids]) => [
          html("h4", {}, `${title} (${ids.length})`),
          html("div", { class: "names" }, ...ids.toSorted(inOrder).map((id) => this.selection.link(id))),
        ]),
    );
  }
}
