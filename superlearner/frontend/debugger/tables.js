// The table of the members' variables, with the changes of the selected step.
import { html } from "../shared/elements.js";

/** @typedef {import("./run.js").ProtocolRun} ProtocolRun */

/** In characters. */
const LONG_VALUE = 60;

/** Whether tokens close exactly the brackets that they open. @param {string[]} tokens */
function isBalanced(tokens) {
  let depth = 0;
  for (const token of tokens) {
    if ("([{".includes(token)) depth++;
    if (")]}".includes(token) && --depth < 0) return false;
  }
  return depth === 0;
}

/**
 * Mark the part of a value that has changed.
 * @param {string} before
 * @param {string} after
 */
export function difference(before, after) {
  if (before === after) return [after];
  const [old, now] = [before.match(/[\w.]+|./gs) ?? [], after.match(/[\w.]+|./gs) ?? []];
  /** @type {(token: string, at: number) => (Node | string)[]} */
  const marked = (token, at) =>
    token === old[at] ? [token] : [html("del", {}, old[at] ?? ""), html("ins", {}, token)];
  const shape = (/** @type {string} */ text) => text.replace(/[\w.]+/g, "0");
  if (shape(before) === shape(after)) return now.flatMap(marked);
  const shorter = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  // A change that crosses brackets is widened to the whole items, such as the entries of a log.
  const isWhole = (/** @type {number} */ first, /** @type {number} */ last) =>
    [old, now].every((tokens) => isBalanced(tokens.slice(first, tokens.length - last)));
  if (!isWhole(head, tail)) {
    const first = old.slice(0, head).findLastIndex((token) => "([{".includes(token));
    const closing = old.slice(old.length - tail).findIndex((token) => ")]}".includes(token));
    if (first >= 0 && closing >= 0 && isWhole(first, tail - closing - 1)) {
      head = first;
      tail -= closing + 1;
    }
  }
  return [
    now.slice(0, head).join(""),
    html("del", {}, old.slice(head, old.length - tail).join("")),
    html("ins", {}, now.slice(head, now.length - tail).join("")),
    now.slice(now.length - tail).join(""),
  ];
}

/**
 * A column for each of `names`, after one that summarises all members if the run has too many to show.
 * @param {ProtocolRun} run
 * @param {number} index
 * @param {string[]} names
 * @param {(key: string) => Node} watch
 */
export function variablesTable(run, index, names, watch) {
  const { violation, summary, lanes, members, steps } = run.view;
  const everyone = lanes
    .slice(0, members)
    .map((name) => run.state(index, name))
    .filter(({ down }) => !down);
  const keys = new Set(names.flatMap((name) => Object.keys(run.state(index, name).variables)));
  const heading = (/** @type {string} */ name) => {
    const blamed = index === run.failed && violation?.members.includes(name);
    return html(
      "th",
      { scope: "col", class: blamed ? "blamed" : name === steps[index]?.member ? "acting" : "" },
      html("b", {}, name),
      run.state(index, name).down ? html("span", { class: "violated" }, " down") : "",
    );
  };
  const cell = (/** @type {string} */ name, /** @type {string} */ key) => {
    const { variables, down } = run.state(index, name);
    const [before, after] = [
      run.state(Math.max(0, index - 1), name).variables[key] ?? "",
      variables[key] ?? "",
    ];
    return html(
      "td",
      { class: down ? "stale" : before === after ? "" : "changed" },
      ...difference(before, after),
    );
  };
  const consensus = (/** @type {string} */ key) => {
    const groups = [...Map.groupBy(everyone, ({ variables }) => variables[key] ?? "")].sort(
      (a, b) => b[1].length - a[1].length,
    );
    const lines = groups
      .slice(0, 2)
      .map(([value, { length }]) => html("div", {}, html("span", { class: "soft" }, `${length} × `), value));
    return html(
      "td",
      {},
      ...lines,
      groups.length > 2 ? html("div", { class: "soft" }, `${groups.length} different values in all`) : "",
    );
  };
  const constant = (/** @type {string} */ key) => run.view.addresses.includes(key);
  // Long values would push the short ones out of sight.
  const long = (/** @type {string} */ key) =>
    names.some((name) => (run.state(run.last, name).variables[key] ?? "").length > LONG_VALUE);
  const rank = (/** @type {string} */ key) => (constant(key) ? 2 : Number(long(key)));
  const rows = [...keys].sort((a, b) => rank(a) - rank(b));
  const all = summary
    ? html("th", { scope: "col" }, html("b", {}, `${everyone.length} of ${members} members are up`))
    : "";
  return html(
    "table",
    {},
    html("thead", {}, html("tr", {}, html("td"), all, ...names.map(heading))),
    html(
      "tbody",
      {},
      ...rows.map((key) =>
        html(
          "tr",
          { class: constant(key) ? "soft" : "" },
          html("th", { scope: "row" }, summary ? key : watch(key)),
          summary ? consensus(key) : "",
          ...names.map((name) => cell(name, key)),
        ),
      ),
    ),
  );
}
