// How generated names are shown.

/** The random suffix of an unnamed actor. Twelve decimal digits are more likely a number that a user chose. */
const SUFFIX = /(?<=\w-)(?!\d{12})([\da-f]{4})[\da-f]{8}(?![\w-]|\.\w)/g;

/** Shorten each name such as Hall-2ead93ebda0f to Hall-2ead; pids stay whole. @param {string} text */
export const shortNames = (text) => text.replace(SUFFIX, "$1");
