import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** Give a folder exactly these files, by name. With --check, only report those that differ, and fail. */
export function updateFiles(folder, texts) {
  mkdirSync(folder, { recursive: true });
  for (const name of new Set([...Object.keys(texts), ...readdirSync(folder)])) {
    const file = new URL(name, folder);
    const wanted = texts[name] ?? null;
    if (existsSync(file) && readFileSync(file, "utf-8") === wanted) continue;
    if (process.argv.includes("--check")) {
      console.log(`ERROR: ${fileURLToPath(file)} is out of date. Run .ci/javascript --write.`);
      process.exitCode = 1;
    } else if (wanted === null) rmSync(file);
    else writeFileSync(file, wanted);
  }
}
