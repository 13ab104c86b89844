// What the journals of all nodes recorded about a client or a topic, also after the sessions have ended.

import { get } from "./api.js";
import { fill, h } from "./dom.js";
import { count, moment, size } from "./format.js";
import { live } from "./live.js";
import {
  badge, bullets, card, clientLink, heading, name, nodeLink, row, said, shareLink, soft, table, topicLink,
} from "./parts.js";
import { gapNote, period, ranged, unanswered } from "./range.js";

/**
 * @typedef {object} HistoryRecord
 * @property {string} at
 * @property {string} node
 * @property {string} kind
 * @property {string} text
 * @property {boolean} [problem]
 * @property {string} [message_id]
 * @property {string} [client]
 * @property {string} [topic]
 * @property {number} [qos]
 * @property {number} [size]
 */

/**
 * @typedef {object} MessageFate
 * @property {HistoryRecord} publish
 * @property {string} outcome
 * @property {string} cause
 * @property {number} matched
 * @property {boolean} [problem]
 * @property {boolean} [uncertain]
 * @property {{client?: string, share?: string, outcome: string}[]} [recipients]
 * @property {HistoryRecord[]} [records]
 */

/**
 * @typedef {object} Page
 * @property {HistoryRecord[]} [records]
 * @property {MessageFate[]} [messages]
 * @property {string} since
 * @property {string} until
 * @property {string} [next_cursor]
 * @property {import("./range.js").Unanswered[]} missing_nodes
 * @property {import("./range.js").Gap[]} gaps
 */

const pageSize = 25, refreshBeats = 5;
const views = [["", "Everything"], ["connections", "Connections only"], ["published", "Published messages"]];

/** @type {[string, (r: HistoryRecord) => unknown, string?][]} */
const recordColumns = [
  ["Time", r => moment(r.at), "tight soft"],
  ["Record", r => badge(r.problem ? "warn" : "plain", r.kind.replaceAll("_", " ")), "tight"],
  ["Node", r => nodeLink(r.node), "tight"],
  ["What happened", r => h("bdi", said(r.text))],
];

/**
 * @param {MessageFate} m
 * @returns {string} green only for a message that has certainly arrived. An uncertain outcome has no colour.
 */
const toneOf = m => m.uncertain ? "plain" : m.problem ? "warn"
  : ["acknowledged", "delivered"].includes(m.outcome) ? "good" : "plain";

/**
 * @param {MessageFate} m
 * @param {Set<string>} opened the messages whose records the user has expanded, so that a refresh keeps them
 * @returns {Element}
 */
function causeOf({ publish, cause, records, matched, recipients = [] }, opened) {
  const key = [publish.at, publish.message_id].join(), text = h("bdi", said(cause));
  if (!records?.length) return text;
  return h("details", { open: opened.has(key) },
    h("summary", { onclick: () => void (opened.delete(key) || opened.add(key)) }, text),
    recipients.length > 0 && [soft(`Recipients (${recipients.length} of ${matched} recorded)`), bullets(recipients.map(r =>
      [r.share ? shareLink(r.share) : clientLink(r.client), ": ", r.outcome.replaceAll("_", " ")]))],
    soft("Records"), bullets(records.map(r => [moment(r.at), " on ", name(r.node), ": ", h("bdi", said(r.text))])));
}

/** @type {(opened: Set<string>, withPublisher: boolean) => [string, (m: MessageFate) => unknown, string?][]} */
const messageColumns = (opened, withPublisher) => [
  ["Time", m => moment(m.publish.at), "tight soft"],
  ["Outcome", m => badge(toneOf(m), m.outcome.replaceAll("_", " ") + (m.uncertain ? " (uncertain)" : "")), "tight"],
  ["Message", ({ publish: p }) => [
    p.topic && topicLink(p.topic), " ", h("span.soft.tight", `QoS ${p.qos ?? 0}, ${size(p.size ?? 0)}`),
    withPublisher && p.client && soft("from ", clientLink(p.client)),
  ]],
  ["Cause", m => causeOf(m, opened)],
];

/**
 * Shows the newest page of a query, with links that replace it with older pages.
 * @param {string} route
 * @param {Record<string, unknown>} query
 * @returns {Element}
 */
function pages(route, query) {
  const box = h("div.stack"), fateColumns = messageColumns(new Set(), !query.client);
  /** @type {(text: string, cursors: string[]) => Element} */
  const step = (text, cursors) => h("a", {
    href: location.hash,
    onclick(/** @type {Event} */ event) {
      event.preventDefault();
      show(cursors);
      box.scrollIntoView({ block: "nearest" });
    },
  }, text);

  /** @param {string[]} cursors of the pages up to the one to show. The newest page has none. */
  function show(cursors) {
    fill(box, live(async () => {
      /** @type {Page} */
      const { records, messages, since, until, next_cursor: next, missing_nodes, gaps } =
        await get(route, { ...query, order: "newest", limit: pageSize, cursor: cursors.at(-1) });
      const items = messages ?? records ?? [];
      return [
        unanswered(missing_nodes), gapNote(gaps),
        h("div.events.timeline", table(items, messages ? fateColumns : recordColumns,
          next ? "Nothing found yet. The search continues on the next page." : "Nothing was recorded.")),
        h("div.heading",
          soft(`${count(items.length, messages ? "message" : "record")}, newest first. `,
            next && "The list continues on older pages. ",
            `The range is ${period(since, until)}.`),
          row(cursors.length > 0 && step("Newer", cursors.slice(0, -1)),
            next && step("Older", [...cursors, next]))),
      ];
    }, cursors.length || query.until ? Infinity : refreshBeats));
  }
  show([]);
  return box;
}

/**
 * @param {string} client a client ID
 * @returns {Element}
 */
export const timeline = client => card("Timeline", ranged([["Show", { name: "show", options: views }]],
  ({ show }, range) => show === "published"
    ? pages("history/messages", { client, ...range })
    : pages("history/client", { client, ...range, messages: show !== "connections" })));

/** @returns {Element[]} the page that follows the messages of a topic or a publisher */
export const messageHistory = () => [
  heading("Message history"),
  card("", ranged([["Topic or filter", { name: "topic" }], ["Publisher's client ID", { name: "client" }]],
    ({ topic, client }, range) => topic || client ? pages("history/messages", { topic, client, ...range })
      : soft("Type a topic, a filter such as devices/#, or a client ID to see what became of each message."))),
];
