// Lists with search and paging: clients, sessions, subscriptions and shares.

import { action } from "./action.js";
import { changed, tenant, to } from "./address.js";
import { get, list, path, send } from "./api.js";
import { h } from "./dom.js";
import { command, count, duration, moment, none, number, since, size } from "./format.js";
import { live } from "./live.js";
import {
  card, clientLink, facts, figures, filtered, heading, link, name, nodeLink, note, soft, state, table,
} from "./parts.js";

const pageSize = 50;
/** The cursor of the page before, by list and cursor. The API pages forward only. */
const before = new Map();

/** One page of a list. A search is costly, so it is not repeated by the clock. */
export function paged(route, query, cols, { searching, empty } = {}) {
  const { cursor = "" } = query, address = location.hash;
  const step = (text, at) => h("a", { href: changed({ cursor: at }) }, text);
  const read = at => list(route, { ...query, cursor: at, limit: pageSize });
  return live(async () => {
    let page = await read(cursor);
    while (!page.items.length && page.meta.next_cursor && location.hash === address) {
      page = await read(page.meta.next_cursor);
    }
    const { items, meta: { next_cursor: next, count_hint: all } } = page, back = before.get(route + cursor);
    if (next) before.set(route + next, cursor);
    return [
      page.stale && note("warn", "Not all of the cluster answers. This list may be old or incomplete."),
      table(items, cols, searching ? "Nothing matches." : empty),
      (cursor || next) && h("div.heading",
        soft(number(items.length), all > items.length ? ` of about ${number(all)}` : " on this page"),
        h("div.row", cursor && step("First page", ""), back && step("Previous page", back),
          next && step("Next page", next))),
    ];
  }, searching ? Infinity : 3);
}

export const searchable = (what, by, cols, empty) => card("", filtered(
  [["Search by " + by, { name: "q", type: "search" }]],
  ({ q, cursor }) => paged(q ? "search/" + what : what, { text: q, cursor }, cols, { searching: q, empty })));

export const clients = () => [
  heading("Clients", soft("Connected now. The others are among the ", link("sessions", {}, "sessions"), ".")),
  searchable("clients", "client id, user or address", [
    ["Client id", c => clientLink(c.client_id)], ["User", c => name(c.username), "minor"],
    ["Node", c => nodeLink(c.node)], ["Address", c => c.peer, "tight minor"],
    ["Protocol", c => `MQTT ${c.mqtt_version}, ${c.transport}`, "tight minor"],
    ["Connected for", c => since(c.connected_at), "n"],
  ], "No client is connected."),
];

export const sessions = () => [
  heading("Sessions"),
  searchable("sessions", "client id", [
    ["Client id", s => clientLink(s.client_id)], ["State", s => state(s.connected ? "connected" : "offline")],
    ["Kind", s => s.durable ? "durable" : "transient", "tight minor"],
    ["Subscriptions", s => number(s.subscriptions), "n minor"], ["Inbox", s => number(s.inbox_depth), "n"],
    ["Expires", s => moment(s.expires_at), "n minor"],
  ]),
];

const shareLink = (id, filter, text) => link("share", { id, filter }, name(text));

export const subscriptionColumns = [
  ["Client id", s => clientLink(s.client_id)],
  ["Filter", s => s.share ? shareLink(s.share, s.filter.replace(/^\$share\/[^/]*\//, ""), s.filter)
    : name(s.filter)],
  ["Options", s => s.options || none, "minor"], ["QoS", s => s.qos, "n"],
];

export const subscriptions = () =>
  [heading("Subscriptions"), searchable("subscriptions", "client id or filter", subscriptionColumns)];

export const shares = () => [
  heading("Shares"),
  searchable("shares", "name or filter", [
    ["Name", s => shareLink(s.name, s.filter, s.name)], ["Filter", s => name(s.filter)],
    ["Members online", s => `${s.members.filter(m => m.online).length} of ${s.members.length}`, "n minor"],
    ["Queue", s => number(s.queue), "n"],
  ], "There are none. A client makes one by subscribing to $share/NAME/FILTER."),
];

const dropQueue = s => action("operator", "Drop the queue", {
  title: ["Drop the queue of ", name(s.name), "?"], danger: true,
  text: `This deletes the share and ${count(s.queue, "waiting message")} for good.`,
  command: () => command("share rm", [s.name], { filter: s.filter, tenant: tenant() }),
  async run() {
    const answer = await send("DELETE", path`shares/${s.name}`, { filter: s.filter });
    location.hash = to("shares");
    return answer;
  },
  done: "The queue is dropped.",
});

export const share = ({ id, filter }) => [
  heading(["Share ", name(id)], name(filter)),
  live(async () => {
    const s = await get(path`shares/${id}`, { filter }), online = s.members.filter(m => m.online);
    return [
      online.every(m => m.assigned >= m.room) && note("warn", online.length
        ? "Every member has all the messages that it may have. The queue waits for acknowledgements."
        : "No member is connected. Messages of QoS 1 and 2 wait in the queue."),
      figures({
        "Messages in the queue": number(s.queue), "Size of the queue": size(s.queue_bytes),
        "With a member": number(s.assigned), "Shard": s.shard,
      }),
      card("", facts({
        "Members are chosen by": s.strategy, "Kept without members": duration(s.keep_s ?? 0),
        "Ends": s.expires_at && moment(s.expires_at),
      }), !s.members.length && h("div.row", dropQueue(s))),
      card("Members", table(s.members, [
        ["Client id", m => clientLink(m.client_id)],
        ["State", m => state(m.online ? "connected" : "offline")],
        ["Node", m => nodeLink(m.node), "minor"], ["QoS", m => m.qos, "n minor"],
        ["Messages", m => `${number(m.assigned)} of ${number(m.room)}`, "n"],
      ])),
    ];
  }),
];
