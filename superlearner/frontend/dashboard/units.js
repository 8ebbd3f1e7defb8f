// Formats measurements.

/** @param {number} bytes */
export function size(bytes) {
  const step = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const number = bytes / 1024 ** step;
  return `${number >= 100 || !step ? Math.round(number) : number.toFixed(1)} ${["B", "KiB", "MiB", "GiB"][step]}`;
}

/** @param {number} seconds */
export function lasting(seconds) {
  if (seconds < 0.01) return `${(seconds * 1000).toFixed(1)} ms`;
  return seconds < 0.9995 ? `${Math.round(seconds * 1000)} ms` : `${seconds.toFixed(1)} s`;
}

/** @param {number} bytes Per second. */
export const throughput = (bytes) => `${size(bytes)}/s`;

/** @param {number} value */
export const percent = (value) => `${value < 10 ? value.toFixed(1) : Math.round(value)} %`;

/** @param {number} value */
export const often = (value) => `${value && value < 10 ? value.toFixed(1) : Math.round(value)}/s`;

/** A missing value is "–". @type {(write: (value: number) => string, value: number | null) => string} */
export const written = (write, value) => (value === null || Number.isNaN(value) ? "–" : write(value));

/** @type {(count: number, one: string, many?: string) => string} */
export const plural = (count, one, many = `${one}s`) => (count === 1 ? one : many);
