// The lists of clients and sessions, which the API sorts and filters.

import { caller } from "./api.js";
import { clientState, oldestUnacked } from "./counters.js";
import { droppedOf } from "./drops.js";
import { clientProtocol, moment, none, number, rate, since, size } from "./format.js";
import { paged } from "./lists.js";
import { card, clientLink, filtered, heading, link, name, nodeLink, soft, state } from "./parts.js";

/** @typedef {import("./counters.js").Client} Client */
/** @typedef {import("./range.js").Params} Params */

/**
 * @typedef {object} Session
 * @property {string} client_id
 * @property {boolean} connected
 * @property {boolean} [slow]
 * @property {boolean} durable
 * @property {string} [kafka_group]
 * @property {number} subscriptions
 * @property {number} inbox_depth
 * @property {number} inbox_bytes
 * @property {number} [inbox_dropped]
 * @property {string | null} expires_at
 */

/**
 * A column that shows a number. A wide screen shows it always, or only when the list is sorted by it. sort is
 * empty if the API cannot sort by it.
 * @template T
 * @typedef {[sort: string, title: string, cell: (item: T) => unknown, always?: boolean]} Figure
 */

/**
 * @template T
 * @typedef {object} Listing
 * @property {string} route
 * @property {string} searchBy
 * @property {unknown[]} fields the inputs for filters
 * @property {(params: Params) => (string | false)[]} filters the API's filters for the values of these inputs
 * @property {[string, (item: T) => unknown, string?][]} columns
 * @property {Figure<T>[]} figures A narrow screen shows the one that the list is sorted by, or else the first.
 * @property {string} [empty]
 */

/**
 * @template T
 * @param {Listing<T>} list
 * @returns {Element}
 */
function listing({ route, searchBy, fields, filters, columns, figures, empty }) {
  const sortable = figures.filter(([sort]) => sort);
  const sorts = [["", "Unsorted"], ["client_id", "Client ID"], ...sortable.map(([sort, title]) => [sort, title])];
  const inputs = [
    ["Search by " + searchBy, { name: "q", type: "search" }], ...fields,
    ["Sort by", { name: "sort", options: sorts }],
  ];
  const [form, result] = filtered(inputs, (/** @type {Params} */ params) => {
    const { q, sort, cursor } = params, main = sortable.find(f => f[0] === sort) ?? figures[0];
    const cols = [...columns, ...figures.filter(f => f[3] || f === main)
      .map(f => [f[1], f[2], f === main ? "n" : "n minor"])];
    const selection = new URLSearchParams(filters(params).flatMap(f => f ? [["filter", f]] : []));
    const searching = Boolean(q) || selection.size > 0;
    if (sort) selection.set("sort", sort);
    const target = selection.size ? `${route}?${selection}` : q ? "search/" + route : route;
    const options = { searching: searching || Boolean(sort), empty };
    return [
      paged(target, { text: q, cursor }, cols, /** @type {any} */ (options)),
      q && soft("A client without a session is in no list, but it has a timeline: ",
        link("client", { id: q }, "open the page for this exact ID"), "."),
    ];
  });
  // Enter does not submit a form that has two text inputs and no button.
  form.onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement)) return;
    event.preventDefault();
    form.requestSubmit();
  };
  return card("", form, result);
}

/** @type {(cell: (c: Client) => string) => (c: Client) => string} */
const ifCounted = cell => c => c.state === "unknown" ? none : cell(c);

/** @type {Figure<Client>[]} */
const clientFigures = [
  ["connected_at", "Connected for", c => since(c.connected_at), true],
  ["-messages_in_rate", "Messages in/s", ifCounted(c => rate(c.messages_in_rate)), true],
  ["-messages_out_rate", "Messages out/s", ifCounted(c => rate(c.messages_out_rate)), true],
  ["-messages_in", "Messages in", ifCounted(c => number(c.messages_in))],
  ["-messages_out", "Messages out", ifCounted(c => number(c.messages_out))],
  ["-bytes_in", "Bytes in", ifCounted(c => size(c.bytes_in))],
  ["-bytes_out", "Bytes out", ifCounted(c => size(c.bytes_out))],
  ["-inflight", "In flight", c => number(c.inflight)],
  ["-oldest_unacked_s", "Unacknowledged for", oldestUnacked],
  ["-dropped", "Dropped", c => droppedOf(c.client_id, c.dropped)],
  ["-denied", "Denied", ifCounted(c => number(c.denied))],
];

/** @returns {Element[]} */
export const clients = () => [
  heading("Clients",
    soft("Connected clients. Offline clients are listed under ", link("sessions", {}, "sessions"), ".")),
  listing({
    route: "clients", searchBy: "client ID, user or address", empty: "No clients are connected.",
    fields: [
      !("tenant" in caller) && ["Node", { name: "node", class: "short" }],
      ["State", { name: "state", options: [["", "All"], ["slow", "Slow"], ["ok", "Keeping up"]] }],
    ],
    filters: p => [p.node && "node=" + p.node, p.state && "state=" + p.state],
    columns: [
      ["Client ID", c => clientLink(c.client_id)], ["State", clientState],
      ["User", c => name(c.username), "minor"], ["Node", c => nodeLink(c.node), "minor"],
      ["Address", c => c.peer, "tight minor"],
      ["Protocol", clientProtocol, "tight minor"],
    ],
    figures: clientFigures,
  }),
];

/** @type {Figure<Session>[]} */
const sessionFigures = [
  ["-inbox_depth", "Queued", s => number(s.inbox_depth), true],
  ["-inbox_bytes", "Queue size", s => size(s.inbox_bytes), true],
  ["-inbox_dropped", "Dropped from queue", s => droppedOf(s.client_id, s.inbox_dropped ?? 0), true],
  ["-subscriptions", "Subscriptions", s => number(s.subscriptions), true],
  ["", "Expires", s => moment(s.expires_at), true],
];

/** @returns {Element[]} */
export const sessions = () => [
  heading("Sessions"),
  listing({
    route: "sessions", searchBy: "client ID",
    fields: [
      ["State", { name: "connected", options: [["", "All"], ["true", "Connected"], ["false", "Offline"]] }],
      ["Type", { name: "durable", options: [["", "All"], ["true", "Persistent"], ["false", "Clean"]] }],
      ["Queue", { name: "queued", options: [["", "All"], ["1", "Not empty"]] }],
    ],
    filters: p => [
      p.connected && "connected=" + p.connected, p.durable && "durable=" + p.durable, p.queued && "inbox_depth>0",
    ],
    columns: [
      ["Client ID", s => clientLink(s.client_id)],
      ["State", s => state(s.slow ? "slow" : s.connected ? "connected" : "offline")],
      ["Type", s => s.kafka_group ? "Kafka group" : s.durable ? "persistent" : "clean", "tight minor"],
    ],
    figures: sessionFigures,
  }),
];
