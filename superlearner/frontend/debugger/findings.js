// Cards with what no single step of a failed run shows, and with the variables of one member.
import { html } from "../shared/elements.js";
import { executionsFor } from "./calls.js";
import { difference } from "./tables.js";

/** @typedef {import("./run.js").ProtocolRun} ProtocolRun */

/** @type {(names: string[]) => (Node | string)[]} */
const listOfNames = (names) =>
  names.flatMap((name, position) => [position ? ", " : "", html("code", {}, name)]);

/**
 * The variables that a member did not have when it started, each with the step that first set it.
 * @param {ProtocolRun} run
 */
function lateVariables(run) {
  const { steps, lanes, members } = run.view;
  /** @type {Map<string, number>} */
  const late = new Map();
  for (const [index, { kind, changes }] of steps.entries()) {
    if (kind === "start" || kind === "restart") continue;
    for (const member of lanes.slice(0, members)) {
      const before = run.state(index - 1, member).variables;
      // The keys of a state that began empty are data.
      if ("state" in before) continue;
      for (const name of Object.keys(changes[member] ?? {}))
        if (!(name in before || late.has(name))) late.set(name, index);
    }
  }
  return late;
}

/**
 * Facts about a whole run: messages without any effect or still queued, variables that appeared late, and methods that
 * never ran.
 * @param {ProtocolRun} run
 * @param {(step: number) => Node} link
 */
export function findingCards(run, link) {
  const { steps, sources } = run.view;
  /** @type {(...content: (Node | string)[]) => HTMLElement} */
  const card = (...content) => html("div", { class: "card finding" }, ...content);

  const cards = run.ignored.map(([first, ...others]) =>
    card(
      html("b", {}, run.messages.get(steps[first].message)?.tag ?? ""),
      others.length ? ` arrived ${others.length + 1} times from ` : " arrived in ",
      link(first),
      others.length ? " on, and never had an effect." : ", and had no effect.",
    ),
  );
  for (const [member, since, messages] of run.view.queued ?? [])
    cards.push(
      card(`Still queued at ${member} at the end, since `, link(since), ": ", html("code", {}, messages)),
    );
  const late = lateVariables(run);
  if (late.size) {
    const first = link(Math.min(...late.values()));
    cards.push(card("Not set at the start, but from ", first, " on: ", ...listOfNames([...late.keys()])));
  }
  const uncalled = Object.keys(sources).filter((key) => run.isWritten(key) && !run.covered.has(key));
  const names = uncalled.map((key) => sources[key].name.replace(/.*\./, ""));
  if (names.length && !steps.some(({ omittedCalls }) => omittedCalls))
    cards.push(html("div", { class: "card" }, "Never called: ", ...listOfNames(names)));
  return cards;
}

/**
 * The variables of the member that takes a step, or else of the one whose code has run; the changed ones first.
 * @param {ProtocolRun} run
 * @param {number} index
 */
export function stateCard(run, index) {
  const { steps, lanes, members, addresses, clip } = run.view;
  const { member: acting, changes, picture } = steps[index];
  const candidates = [acting, ...executionsFor(run, index).map(({ call }) => call.member)];
  const member = candidates.find((name) => lanes.slice(0, members).includes(name));
  if (!member || !(picture || clip)) return "";

  const { variables, down } = run.state(index, member);
  const changed = index ? (changes[member] ?? {}) : {};
  const before = clip && index ? run.state(index - 1, member).variables : variables;
  const fields = Object.entries(variables)
    .filter(([name, value]) => value && !addresses.includes(name) && !value.startsWith("Disk("))
    .sort(([a], [b]) => Number(b in changed) - Number(a in changed))
    .map(([name, value]) =>
      html(
        "span",
        { class: `field ${name in changed ? "changed" : ""}`, title: value },
        html("code", { class: "soft" }, name),
        " ",
        html("code", {}, ...difference(before[name] ?? "", value)),
      ),
    );
  const heading = html("span", {}, html("b", {}, member), down ? " before it stopped" : " after this step");
  return fields.length
    ? html("div", { class: "card state" }, heading, html("div", { class: "fields" }, ...fields))
    : "";
}
