// The keys of what can be selected: `@node`, `sandbox`, or `sandbox/path/of/a/process`.

/** @param {string} key */
export const nodeIn = (key) => (key.startsWith("@") ? key.slice(1) : "");

/** @param {string} key */
export const sandboxIn = (key) => (key.startsWith("@") ? "" : key.split("/")[0]);

/** @param {string} key */
export function kindOf(key) {
  if (nodeIn(key)) return "Node";
  return key.includes("/") ? "Process" : "Sandbox";
}

/**
 * Return a test of whether an event concerns the selection. Events of the whole cluster always do, and for a sandbox
 * so do those of the nodes on which it has run.
 * @param {string} key
 * @param {import("./types.js").Run} run
 * @returns {(event: Pick<import("../generated/playback.js").Change, "sandbox" | "node">) => boolean}
 */
export function concerning(key, run) {
  if (!key) return () => true;
  if (nodeIn(key)) return ({ sandbox, node }) => (node ? node === nodeIn(key) : !sandbox);
  const id = sandboxIn(key);
  const homes = new Set(run.homes[id]?.map(({ value }) => value.split(" ")[0]));
  return ({ sandbox, node }) => (sandbox ? sandbox === id : !node || homes.has(node));
}
