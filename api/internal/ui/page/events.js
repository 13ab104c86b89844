// What has happened, as far as the nodes remember it.

import { changed } from "./address.js";
import { caller, get } from "./api.js";
import { h } from "./dom.js";
import { cut, moment, visible } from "./format.js";
import { live } from "./live.js";
import { card, heading, joined, link, name, nodeLink, soft, table } from "./parts.js";
import { gapNote, ranged } from "./range.js";

const clusterKinds = "cluster,node,operation,settings,lease,guard,alarm,storage,config,tls";
const kinds = [
  ["", "All"], [clusterKinds, "Cluster"], ["client,session,inbox", "Clients and sessions"],
  ["client.rejected", "Rejected clients"], ["alarm,guard,storage,inbox", "Alarms and safety checks"],
  ["raft", "Leaders and replicas"], ["operation", "Operations"], ["settings", "Settings"],
  ["token,apikey", "Keys and tokens"], ["user,acl,ban,tenant,quota,topic", "Access and quotas"],
  ["queue", "Dead letters"],
];
const ofTenants = /^(client|user|queue|$)/; // the kinds in which a tenant has events
const alarming = /\.(down|failed|lost|raised|refused|rejected|failstop|full|reload_failed|reached|flapping|dead_letters)$/;
const pageOf = {
  "user.changed": "users", "acl.changed": "rules", "ban.changed": "bans", "tenant.changed": "tenants",
  "quota.reached": "tenants",
};
const most = 1000;

const subjects = (e, query) => joined([
  e.client && !query.client && link("client", { id: e.client, tenant: e.tenant }, name(e.client)),
  e.type === "settings.changed" && link("settings", { q: e.data.key }, name(e.data.key)),
  pageOf[e.type] && link(pageOf[e.type], { tenant: e.tenant }, pageOf[e.type]),
  e.type === "queue.dead_letters" && // a shortened name differs from its first ? or ~ on
    link("queues", { tenant: e.tenant, q: e.data.queue.split(/[?~]/)[0] }, "queues"),
  e.operation && link("nodes", {}, "operation"),
  e.group != null && !e.client && link("nodes", {}, "group " + e.group),
  e.node && nodeLink(e.node),
].filter(Boolean), " on ");

function detail(e) {
  const known = { tenant: e.tenant, user: e.user, filter: e.filter, peer: e.peer, ...e.data };
  const data = Object.entries(known).filter(([, value]) => value != null)
    .map(([key, value]) => `${key} ${typeof value === "object" ? JSON.stringify(value) : value}`);
  return joined([e.reason, e.message, ...data].filter(Boolean)
    .map(t => h("bdi", visible(cut(t, 200)))), " · ");
}

/** The newest events for a query of /events/recent. older makes what stands below if there are more. */
export function recent(query, { brief, every = 3, older } = {}) {
  return live(async () => {
    const { events, more, missing_nodes, gaps } = await get("events/recent", query);
    return [
      query.since && gapNote(gaps),
      h(brief ? "div" : "div.events", table(events, [
        ["Time", e => moment(e.at), "tight soft"],
        ["Event", e => h(alarming.test(e.type) ? "b.alarming" : "span", e.type), "tight"],
        ["Subject", e => subjects(e, query)],
        !brief && ["Detail", detail, "soft"],
      ], "No matching events.")),
      missing_nodes.length > 0 && soft(`Events from ${missing_nodes.join(", ")} are missing.`),
      more && (older?.() ?? h("p", link("events", { ...query, limit: "" }, "Older events"))),
    ];
  }, every);
}

/** The last few events of the cluster or of a node, whichever tenant is chosen. */
export const latest = node =>
  card("Latest events", recent({ node, type: clusterKinds, tenant: "", limit: 8 }, { brief: true }));

export const events = ({ tenant = caller.tenant }) => [
  heading("Events", soft(tenant ? "This tenant only." : "The cluster and all its clients.")),
  card("", ranged([
    ["Category", { name: "type", options: kinds.filter(([type]) => !tenant || ofTenants.test(type)) }],
    ["New events", { name: "hold", options: [["", "Follow"], ["1", "Pause"]] }],
    ["Client ID", { name: "client" }], !caller.tenant && ["Node", { name: "node" }],
  ], ({ type, client, node, hold, limit = 50 }, range) => recent({ type, client, node, limit, ...range }, {
    every: hold || range.until ? Infinity : range.since ? 3 : 1,
    older: () => limit < most
      ? h("p", h("a", { href: changed({ limit: Math.min(most, limit * 5), hold: 1 }) }, "Older events"))
      : soft("There are older events. Narrow the filters to see them."),
  }))),
];
