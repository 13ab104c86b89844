// The traffic counters of connected clients: on a client's page, and ranked on the Top page.

import { changed } from "./address.js";
import { get } from "./api.js";
import { h } from "./dom.js";
import { droppedOf } from "./drops.js";
import { duration, none, number, rate, size } from "./format.js";
import { live } from "./live.js";
import {
  badge, card, clientLink, columns, facts, heading, link, nodeLink, soft, state, table, topicLink,
} from "./parts.js";
import { unanswered } from "./range.js";

/**
 * @typedef {object} Client
 * @property {string} client_id
 * @property {string} node
 * @property {string} username
 * @property {string} peer
 * @property {string} transport
 * @property {string} mqtt_version
 * @property {string} connected_at
 * @property {"ok" | "slow" | "unknown"} state unknown on a node of an older version, which has no counters
 * @property {number} messages_in
 * @property {number} messages_out
 * @property {number} bytes_in
 * @property {number} bytes_out
 * @property {number} messages_in_rate
 * @property {number} messages_out_rate
 * @property {number} bytes_in_rate
 * @property {number} bytes_out_rate
 * @property {number} dropped
 * @property {number} denied
 * @property {number} inflight
 * @property {number} oldest_unacked_s
 */

/** @typedef {{topic: string, messages_rate: number, bytes_rate: number}} BusyTopic */

const ranks = 10;

/** @param {number} limit the length of a list of busy topics */
const topicCoverage = limit => soft(`Up to ${limit} topics with the most traffic in the last 5 to 10 seconds, without ` +
  "HTTP publishes, wills and denied messages. Under load, rates are estimates and quiet topics can be missing.");
const noTopics = "No recent publishes were counted.";

/**
 * @param {{state?: string} | null | undefined} c a connected client, or nothing
 * @returns {Element} a badge that is green only if the client is known to keep up
 */
export const clientState = c => c?.state === "unknown" ? badge("plain", "connected")
  : state(!c ? "offline" : c.state === "slow" ? "slow" : "connected");

/** @type {(c: Client) => string} */
export const oldestUnacked = c => c.oldest_unacked_s ? duration(c.oldest_unacked_s) : none;

/**
 * @param {{client_id: string, assigned: number}[]} members of a shared subscription
 * @returns {Promise<Set<string>>} the IDs of slow clients, if any member has messages in flight
 */
export async function slowMembers(members) {
  if (!members.some(m => m.assigned > 0)) return new Set();
  /** @type {{items: Client[]}} */
  const { items } = await get("clients", { filter: "state=slow", limit: 1000 }).catch(() => ({ items: [] }));
  return new Set(items.map(c => c.client_id));
}

/**
 * @param {Client} c
 * @returns {Element | false}
 */
export function counters(c) {
  /** @type {(total: string, perSecond: string) => unknown[]} */
  const both = (total, perSecond) => [total, h("span.soft", ` (${perSecond}/s)`)];
  return c.state !== "unknown" && card("Traffic on this connection", columns(
    facts({
      "Messages in": both(number(c.messages_in), rate(c.messages_in_rate)),
      "Messages out": both(number(c.messages_out), rate(c.messages_out_rate)),
      "Bytes in": both(size(c.bytes_in), size(c.bytes_in_rate)),
      "Bytes out": both(size(c.bytes_out), size(c.bytes_out_rate)),
    }),
    facts({
      "In flight": number(c.inflight),
      "Oldest unacknowledged": c.state === "slow" ? badge("warn", oldestUnacked(c)) : oldestUnacked(c),
      "Dropped": droppedOf(c.client_id, c.dropped), "Denied": number(c.denied),
    })));
}

/** @type {[string, (c: Client) => unknown, string?][]} */
const slowColumns = [
  ["Client ID", c => clientLink(c.client_id)], ["State", clientState], ["Node", c => nodeLink(c.node), "minor"],
  ["In flight", c => number(c.inflight), "n minor"], ["Dropped", c => droppedOf(c.client_id, c.dropped), "n minor"],
  ["Waiting for", oldestUnacked, "n"],
];

/** @type {[string, (c: Client) => unknown, string?][]} */
const noisyColumns = [
  ["Client ID", c => clientLink(c.client_id)], ["Node", c => nodeLink(c.node), "minor"],
  ["Messages/s", c => rate(c.messages_in_rate), "n"], ["Bytes/s", c => size(c.bytes_in_rate), "n"],
];

/** @type {[string, (t: BusyTopic) => unknown, string?][]} */
const topicColumns = [
  ["Topic", t => topicLink(t.topic)],
  ["Messages/s", t => rate(t.messages_rate), "n"], ["Bytes/s", t => size(t.bytes_rate), "n"],
];

/**
 * @param {{by?: string}} params
 * @returns {Element[]}
 */
export const topPage = ({ by = "messages" }) => [
  heading("Top", h("nav.switch", { "aria-label": "Ranking" }, ["messages", "bytes"].map(value =>
    h("a", { href: changed({ by: value }), "aria-current": value === by && "true" }, "By " + value)))),
  live(async () => {
    const top = await get("top", { by, limit: ranks });
    return [
      unanswered(top.missing),
      columns(
        card("Noisy clients", soft("What each client sent in the last 5 to 10 seconds."),
          table(top.noisy_clients, noisyColumns, "No client is publishing.")),
        card("Busy topics", topicCoverage(ranks),
          table(top.busy_topics, topicColumns, noTopics))),
      card("Slow consumers",
        soft("By the age of the oldest unacknowledged message. ",
          top.slow_after_s > 0 && `A client is slow after ${duration(top.slow_after_s)}. `,
          link("clients", { state: "slow" }, "List all slow clients"), "."),
        table(top.slow_consumers, slowColumns, "No client has a message that waits for an acknowledgement.")),
    ];
  }, 2),
];
