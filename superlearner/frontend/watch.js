// Rebuilds with source maps after each change. When it is stopped, it restores the build that can be committed.
import { spawnSync } from "node:child_process";
import { readdirSync, watch } from "node:fs";
import { join } from "node:path";

/** Milliseconds within which several changes cause one build. */
const BATCH = 50;

/** Return whether it has succeeded. A new process also picks up a change to build.js. */
const build = (...options) =>
  spawnSync(process.execPath, ["build.js", ...options], { stdio: "inherit" }).status === 0;

function rebuild() {
  console.log(
    build("--source-maps") ? "Built with source maps. Press Ctrl-C before you commit." : "Not built.",
  );
}

function stop() {
  const isRestored = build();
  console.log(
    isRestored ? "Built without source maps." : "Not built: fix that, and run .ci/javascript --write.",
  );
  process.exit(isRestored ? 0 : 1);
}

/** Return a folder of sources, and those inside it. */
function foldersIn(folder) {
  const inner = readdirSync(folder, { withFileTypes: true }).filter(
    (entry) => entry.isDirectory() && entry.name !== "node_modules",
  );
  return [folder, ...inner.flatMap(({ name }) => foldersIn(join(folder, name)))];
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, stop);
let timer;
for (const folder of foldersIn(".")) {
  watch(folder, () => {
    clearTimeout(timer);
    timer = setTimeout(rebuild, BATCH);
  });
}
rebuild();
