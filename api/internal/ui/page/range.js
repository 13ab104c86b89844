// A time range for the journal, and what the nodes could not tell about it.

import { changed, here } from "./address.js";
import { h } from "./dom.js";
import { clock, count, moment } from "./format.js";
import { bullets, field, filtered, joined, name, note, said } from "./parts.js";
import { grouped } from "./warnings.js";

/** @typedef {Record<string, string>} Params the values in the page's URL */
/** @typedef {{node: string, reason: string}} Unanswered */
/** @typedef {{node: string, from: string, to: string, records: string, reason: string, lost?: number}} Gap */

/**
 * The time ranges of charts, each as it follows "in the last".
 * @type {Record<string, string>}
 */
export const spans = { "10m": "10 minutes", "1h": "hour", "24h": "day" };

/** @type {(span: string) => Element} */
export const spanSwitch = span => h("nav.switch", { "aria-label": "Time range" },
  Object.entries(spans).map(([value, text]) =>
    h("a", { href: changed({ span: value }), "aria-current": value === span && "true" }, text)));

const dayMS = 24 * 3600 * 1000, gapsShown = 5;

/**
 * @param {string | undefined} at a time in RFC 3339
 * @returns {string} the value of a datetime-local input, or "" if at is no time
 */
function localValue(at) {
  const date = new Date(at ?? "");
  if (Number.isNaN(date.getTime())) return "";
  return new Date(date.getTime() - date.getTimezoneOffset() * 60000).toISOString().slice(0, 16);
}

/**
 * An input in local time. The URL gets UTC, so that a link means the same in every time zone.
 * @param {string} label
 * @param {string} key its name in the URL
 * @returns {Element[]}
 */
function timeField(label, key) {
  const value = here().params[key], utc = h("input", { type: "hidden", name: key, value });
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => {
    utc.value = target.value && new Date(target.value).toISOString().replace(".000", "");
  };
  const attributes = { type: "datetime-local", max: "9999-12-31T23:59", value: localValue(value), oninput };
  return [field(label, /** @type {any} */ (attributes)), utc];
}

/**
 * Like filtered, with the fields From and Until. If only Until is set, the range is the day before it.
 * @param {unknown[]} fields
 * @param {(params: Params, range: {since?: string, until?: string}) => unknown} show
 * @returns {Element[]}
 */
export function ranged(fields, show) {
  const [form, result] = filtered(fields, (/** @type {Params} */ params) => {
    const { since, until } = params, end = Date.parse(until);
    return show(params, { since: since || (end ? new Date(end - dayMS).toISOString() : undefined), until });
  });
  form.append(h("div.fields.range", timeField("From", "since"), timeField("Until", "until")));
  return [form, result];
}

/**
 * @param {string} from a time in RFC 3339
 * @param {string} to
 * @returns {string} both in local time. If only the first has a date, the second is marked as today.
 */
export function period(from, to) {
  const today = (/** @type {string} */ at) => moment(at) === clock(at);
  return `${moment(from)} to ${today(to) && !today(from) ? "today " : ""}${moment(to)}`;
}

/**
 * @param {Unanswered[] | undefined} nodes
 * @returns {Element | false} a warning, unless every node has answered
 */
export const unanswered = (nodes = []) => nodes.length > 0 && note("warn",
  h("p", h("b", "Incomplete. "), `Data from ${count(nodes.length, "node")} is missing:`),
  bullets(grouped(nodes, n => n.reason).map(same => [joined(same.map(n => name(n.node))), ": ", said(same[0].reason)])));

/**
 * @param {Gap[] | undefined} gaps
 * @returns {Element | false} a warning, unless the journals cover the whole range
 */
export const gapNote = (gaps = []) => gaps.length > 0 && note("warn",
  h("p", `The journal has ${count(gaps.length, "gap")} in this time range:`),
  bullets(grouped(gaps.slice(0, gapsShown), g => [g.records, g.reason]).map(same => [
    said(same[0].reason), ` Some ${same[0].records === "all" ? "" : same[0].records + " "}records may be missing `,
    joined(same.map(g => [
      g.node && ["on ", name(g.node), " "], `from ${period(g.from, g.to)}`, g.lost ? ` (${count(g.lost, "record")})` : "",
    ])), ".",
  ])),
  gaps.length > gapsShown && h("p", "Narrow the time range to see the others."));
