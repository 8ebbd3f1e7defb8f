// How generated names are shown.

/** The random suffix of an unnamed actor. Twelve decimal digits are more likely a number that a user chose. */
const SUFFIX = /(?<=\w-)(?!\d{12})([\da-f]{4})[\da-f]{8}(?![\w-]|\.\w)/g;

/** What tells the sandboxes of a learner's notebook from those of its copies. */
const NOTEBOOK = /(?<![\w.-])((?:lesson|check)-\w+)-[\da-f]{6}(?!\w)/g;

/**
 * Shorten Hall-2ead93ebda0f to Hall-2ead, and lesson-06-3f2a91-hall to lesson-06-hall; pids stay whole.
 * @param {string} text
 */
export const shortNames = (text) => text.replace(SUFFIX, "$1").replace(NOTEBOOK, "$1");
