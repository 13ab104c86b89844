// The lag of a stream's readers and consumer groups.

import { duration, number } from "./format.js";
import { badge, card, clientLink, facts, link, name, note, said, soft, state, table } from "./parts.js";

/** @import { Columns } from "./streams.js" */
/**
 * @typedef {{kind: string, name: string, filter: string, connected: boolean, lag: number | null, lag_s: number | null,
 *   missed: number | null, retention_used: number | null, at_risk: boolean}} Reader
 */
/** @typedef {{readers?: Reader[], reader_count?: number, readers_unknown?: string[]}} Readers */
/** @typedef {{stream: string, lag: number, missed: number, truncated?: boolean, waiting?: string}} Group */

/** @type {(r: Reader) => Element} */
const readerLink = r => r.kind === "group"
  ? link("queue", { id: r.name, filter: r.filter.replace(/^\$share\/[^/]*\//, "") }, name(r.name))
  : r.kind === "kafka_group" ? link("client", { id: "$kafka/" + r.name }, name(r.name)) : clientLink(r.name);

/** @type {(r: Reader) => string} */
const readerKind = r => r.kind === "group" ? "consumer group"
  : r.kind === "kafka_group" ? "Kafka group" : r.kind + " session";

/** @param {Reader} r */
function retentionUsed(r) {
  if (r.retention_used === null) return "unknown";
  const text = `${Math.floor(100 * r.retention_used)} %`;
  return r.at_risk ? badge("warn", text) : text;
}

/** @type {Columns<Reader>} */
const readerColumns = [
  ["Reader", readerLink], ["Kind", readerKind, "minor"],
  ["Filter", r => name(r.filter), "minor"], ["State", r => state(r.connected ? "connected" : "offline"), "minor"],
  ["Lag", r => number(r.lag ?? "unknown"), "n"],
  ["Oldest unread", r => r.lag_s === null ? "unknown" : duration(r.lag_s), "n minor"],
  ["Missed", r => number(r.missed ?? "unknown"), "n"], ["Retention used", retentionUsed, "n"],
];

/** @param {Readers} stream */
export const readersCard = ({ readers = [], reader_count: all = 0, readers_unknown: unknown }) => card("Readers",
  unknown && note("warn", `Readers may be missing. No response from: ${unknown.join(", ")}.`),
  readers.some(r => r.at_risk) && note("warn", "A reader is far behind. At 100 %, retention deletes messages that it has not read."),
  table(readers, readerColumns, unknown ? "No known readers." : "No readers."),
  all > readers.length && soft(`Of ${number(all)} readers, these are the closest to losing messages.`));

/** @param {Group} [group] if it is waiting, its stream may be unavailable and is then not part of the lag */
export const groupLag = group => (group?.waiting ? "at least " : "") + number(group?.lag);

/** @param {Group} group */
export const groupCard = group => card("Consumer group",
  group.waiting && note("warn", "The group is not reading its stream. ", said(group.waiting)),
  group.truncated && note("warn", "The group started before the oldest stored message. Retention had deleted older ones."),
  facts({
    "Stream": link("stream", { id: group.stream }, name(group.stream)), "Lag in messages": groupLag(group),
    "Missed through retention": number(group.missed),
  }));
