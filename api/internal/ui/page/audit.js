// The audit log, and the reads that it records.

import { get } from "./api.js";
import { h } from "./dom.js";
import { moment } from "./format.js";
import { paged } from "./lists.js";
import { loadAll } from "./live.js";
import { badge, bullets, card, heading, name, nodeLink, note, problem, row, soft } from "./parts.js";
import { ranged } from "./range.js";

/**
 * @typedef {object} Entry
 * @property {string} at
 * @property {string} node
 * @property {string} actor
 * @property {string} [actor_name]
 * @property {string} role
 * @property {string} [tenant]
 * @property {string} address
 * @property {string} action
 * @property {string} method
 * @property {string} target
 * @property {string} [subject]
 * @property {number} status
 * @property {string} result
 */

const classes = [
  ["", "All"], ["change", "Changes"], ["read", "Reads"], ["publish", "Publishes"], ["rejected", "Rejected requests"],
];
const results = [["", "All"], "ok", "refused", "denied", "failed", "unknown"];
/** @type {Record<string, string>} */
const tones = { ok: "good", refused: "warn", denied: "bad", failed: "bad" };

/**
 * A route that changes the cluster either honours dry_run or refuses it.
 * @type {(e: Entry) => boolean}
 */
const isDryRun = e => e.method !== "GET" &&
  new URLSearchParams(e.target.replace(/^[^?]*/, "")).get("dry_run") === "true";

/** @type {[string, (e: Entry) => unknown, string?][]} */
const entryColumns = [
  ["Time", e => moment(e.at), "tight soft"],
  ["Result", e => badge(tones[e.result] ?? "plain", e.result + (e.status >= 400 ? " " + e.status : "")), "tight"],
  ["Actor", e => [
    name(e.actor), e.actor_name && [" (", name(e.actor_name), ")"],
    soft(e.role, e.tenant && [" of ", name(e.tenant)], ", from ", name(e.address), " on ", nodeLink(e.node)),
  ]],
  ["Request", e => [
    h("b", e.action), isDryRun(e) && " (dry run)", " ",
    e.subject && name(e.subject, 600), soft(name(`${e.method} ${e.target}`, 600)),
  ]],
];

/** @type {(page: {expired?: {class: string, callers: string, until: string}[]}) => Element | false} */
const expiredNote = ({ expired = [] }) => expired.length > 0 && note("warn",
  h("p", h("b", "Incomplete. "), "Older entries have been deleted by retention:"),
  bullets(expired.map(e => `${e.class} entries of ${e.callers} callers, up to ${moment(e.until)}`)));

/** @returns {Element[]} */
export const audit = () => [
  heading("Audit log", soft("The cluster and all tenants, newest first.")),
  card("", ranged([
    ["Class", { name: "class", options: classes }], ["Result", { name: "result", options: results }],
    ["Actor", { name: "actor", placeholder: "key:NAME" }],
    ["Search in path or subject", { name: "search", type: "search" }],
  ], ({ class: kind, result, actor, search, cursor, since, until }) => h("div.events.timeline",
    paged("audit", { class: kind, result, actor, search, cursor, since, until }, entryColumns, {
      searching: Boolean(kind || result || actor || search || since || until), empty: "No entries.", warn: expiredNote,
    })))),
];

/**
 * Makes a button that reads stored payloads. The audit log records each read, so a refresh must not repeat it.
 * @template T
 * @param {string} label
 * @param {string} route
 * @param {Record<string, unknown>} query
 * @param {(answer: T) => unknown} show
 * @returns {() => unknown} renders the button and the latest answer inside a live part
 */
export function auditedRead(label, route, query, show) {
  /** @type {() => unknown} */
  let result = () => false;
  async function onclick() {
    try {
      const answer = await get(route, query), at = Date.now();
      result = () => [show(answer), soft(`As read at ${moment(at)}.`)];
    } catch (err) {
      result = () => problem(err);
    }
    loadAll();
  }
  return () => h("div.stack",
    row(h("button", { type: "button", onclick }, label), soft("The audit log records each read.")), [result()]);
}
