// The files of `superlearner.teaching.learner.checked_code`: for each lesson, a line of JSON for each judged version.
import { encoded, parsed } from "./files.js";

/** @import {Files} from "./archive.js" */
/** @typedef {{exercise: string, outcome: string, at: number, source: string}} Version */

const PATH = /^progress_code\/([^/]+)\.txt$/;

/** @param {string} lesson */
export const codePath = (lesson) => `progress_code/${lesson}.txt`;

/** @param {string} path Return the lesson whose versions belong in this file, if any. */
export const lessonOfCode = (path) => path.match(PATH)?.[1];

/** @param {any} line */
const isVersion = (line) =>
  Number.isSafeInteger(line?.at) &&
  [line.exercise, line.outcome, line.source].every((text) => typeof text === "string");

/**
 * Return a file's versions, oldest first. A damaged line is skipped.
 * @param {Uint8Array | undefined} content
 * @returns {Version[]}
 */
function versionsIn(content) {
  const lines = new TextDecoder().decode(content).split("\n");
  const versions = lines.map((line) => parsed(encoded(line))).filter(isVersion);
  return versions.sort((a, b) => a.at - b.at);
}

/** @param {Version[]} versions Return the content of a file that has each of these once. */
function contentOf(versions) {
  const lines = versions.map(({ exercise, outcome, at, source }) =>
    JSON.stringify({ exercise, outcome, at, source }),
  );
  return encoded([...new Set(lines)].join("\n"));
}

/**
 * Return whether a file holds judged versions, and is not the learner's own file of that name.
 * @param {string} path
 * @param {Uint8Array} content
 */
export const isCode = (path, content) => PATH.test(path) && versionsIn(content).length > 0;

/**
 * @param {Uint8Array} imported
 * @param {Uint8Array | undefined} own
 */
export const mergeCode = (imported, own) => contentOf([...versionsIn(own), ...versionsIn(imported)]);

/**
 * Keep only each exercise's last pass and latest version. A download is handed in, and the other attempts are private.
 * @param {Files} files
 * @returns {Files}
 */
export function withoutOldAttempts(files) {
  const reduced = new Map(files);
  for (const [path, content] of files) {
    if (!isCode(path, content)) continue;
    const latest = new Map(versionsIn(content).map((version) => [version.exercise, version]));
    const passes = versionsIn(content).filter(({ outcome }) => outcome === "passed");
    const lastPasses = new Map(passes.map((version) => [version.exercise, version]));
    reduced.set(path, contentOf([...lastPasses.values(), ...latest.values()]));
  }
  return reduced;
}
