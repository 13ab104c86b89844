// Lists with search and paging, and the list of subscriptions.

import { changed } from "./address.js";
import { list } from "./api.js";
import { h } from "./dom.js";
import { none, number } from "./format.js";
import { live } from "./live.js";
import { card, clientLink, filtered, heading, link, name, note, soft, table } from "./parts.js";
import { unanswered } from "./range.js";

const pageSize = 50;
/** The cursor of the page before, by list and cursor. The API pages forward only. */
const before = new Map();

/** One page of a list. A search is costly, so it is not repeated by the clock. param names the cursor in the address. */
export function paged(route, query, cols, { searching, empty, warn, param } = {}) {
  const { cursor = "" } = query, address = location.hash;
  const step = (text, at) => h("a", { href: changed({ [param ?? "cursor"]: at }) }, text);
  const read = at => list(route, { ...query, cursor: at, limit: pageSize });
  return live(async () => {
    let page = await read(cursor);
    while (!page.items.length && page.meta.next_cursor && location.hash === address) {
      page = await read(page.meta.next_cursor);
    }
    const { items, meta: { next_cursor: next, count_hint: all } } = page, back = before.get(route + cursor);
    if (next) before.set(route + next, cursor);
    return [
      page.stale && note("warn", "Part of the cluster is unreachable. This list may be stale or incomplete."),
      unanswered(page.missing), warn?.(page),
      table(items, cols, searching ? "No matches." : empty),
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

export const subscriptionColumns = [
  ["Client ID", s => clientLink(s.client_id)],
  ["Filter", s => s.share ? link("queue", { id: s.share, filter: s.filter.replace(/^\$share\/[^/]*\//, "") }, name(s.filter))
    : name(s.filter)],
  ["Options", s => s.options || none, "minor"], ["QoS", s => s.qos, "n"],
];

export const subscriptions = () =>
  [heading("Subscriptions"), searchable("subscriptions", "client ID or filter", subscriptionColumns)];
