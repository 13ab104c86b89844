// Exact durations and sizes, written as on the command line.

/** @typedef {Record<string, number>} Units the factor of each unit, largest first */

export const seconds = { d: 86400, h: 3600, m: 60, s: 1 };
export const bytes = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, "": 1 };

/** @type {(n: number, units: Units) => string} */
export function withUnit(n, units) {
  const unit = Object.keys(units).find(u => n % units[u] === 0);
  return n && unit ? n / units[unit] + unit : String(n);
}

/** @type {(text: string, units: Units) => number} */
export function withoutUnit(text, units) {
  const [, digits, unit] = text.match(/^(\d+)(\w*)$/) ?? [];
  const n = text === "0" ? 0 : Number(digits) * units[unit ?? ""];
  if (Number.isSafeInteger(n)) return n;
  throw new Error(`"${text}" must be 0, or a whole number with one of the units ${Object.keys(units).filter(Boolean).join(", ")}`);
}
