// Charts of the CPU, memory and file descriptors of a node's process.

import { chart } from "./chart.js";
import { none, number, rate, size } from "./format.js";

/** @typedef {{cpu_cores?: number, memory_bytes?: number, open_files?: number}} Point */
/** @typedef {Record<string, (p: Point) => number | undefined>} Series */

/** @type {(n: number | undefined) => string} */
const percent = n => n == null ? none : rate(n) + " %";

/** @type {Series} */
const cpu = { "of one core": p => p.cpu_cores == null ? undefined : p.cpu_cores * 100 };
/** @type {Series} */
const memory = { resident: p => p.memory_bytes };
/** @type {Series} */
const files = { open: p => p.open_files };

/**
 * @param {{points: Point[]}} history the response of /history for one node
 * @returns {Element[]}
 */
export const resourceCharts = history => [
  chart(history, "CPU", percent, cpu),
  chart(history, "Memory", size, memory, 1024),
  chart(history, "File descriptors", number, files),
];
