// Tenants with their quotas, and the choice of the tenant that the other pages show.

import { action } from "./action.js";
import { here, tenant, to } from "./address.js";
import { caller, get, path, send } from "./api.js";
import { command, count, none, number, size, words } from "./format.js";
import { cleanSessions } from "./impact.js";
import { paged } from "./lists.js";
import { live } from "./live.js";
import { card, facts, field, heading, joined, link, name, row, state, table } from "./parts.js";

const limits = {
  "quota.connections": "Connections", "quota.sessions": "Sessions", "quota.subscriptions": "Subscriptions",
  "quota.inbox_bytes": "Queued bytes", "quota.retained_bytes": "Retained bytes", "quota.users": "Users",
  "quota.messages": "Messages per second", "quota.bytes": "Bytes per second",
  "client.messages": "Messages per second, per client", "client.bytes": "Bytes per second, per client",
  "client.packet_size": "Packet size in bytes", "client.logins": "Logins per minute, per client",
};
const amount = (key, n) => /bytes|size/.test(key) ? size(n) : number(n);
const used = (t, key) => amount(key, t.usage?.[key.replace("quota.", "")]);
const inAddress = t => t.name === "default" ? "" : t.name;

/** A tenant's own administrators cannot change the tenant. */
const clusterAction = (label, question) => !caller.tenant && action("admin", label, question);
const patch = (t, change) => send("PATCH", path`tenants/${t.name}`, {}, change);

const add = () => clusterAction("Add a tenant", {
  title: "Add a tenant?",
  text: "A tenant has its own clients, users and topics. All topics are denied until you add ACL rules.",
  fields: [["Name", { name: "tenant", required: true }]],
  command: v => command("tenant add", [v.tenant]),
  run: v => send("POST", "tenants", {}, { name: v.tenant }),
  done: "Tenant added.",
});

const setLimit = (t, key) => clusterAction("Change", {
  title: [`Change ${key} of `, name(t.name), "?"],
  text: "At this limit, the tenant's clients are refused or throttled. 0 means no limit.",
  fields: [[limits[key], { name: "n", type: "number", min: 0, value: t.limits[key] ?? 0, required: true }]],
  command: v => command("tenant set", [t.name, `${key}=${Number(v.n)}`]),
  run: v => patch(t, { limits: { [key]: Number(v.n) } }),
  done: "Limit changed.",
});

const setHosts = t => clusterAction("Change hosts", {
  title: ["Change the hosts of ", name(t.name), "?"],
  text: "A client that sends one of these TLS server names (SNI) logs in to this tenant.",
  fields: [["Host names, separated by commas", { name: "hosts", value: t.hosts.join(", ") }]],
  command: v => command("tenant set", [t.name, "hosts=" + words(v.hosts)]),
  run: v => patch(t, { hosts: words(v.hosts) }),
  done: "Hosts changed.",
});

const setRouteKey = t => clusterAction("Change route key", {
  title: ["Change the route key of ", name(t.name), "?"],
  text: "Routes are partitioned by this many topic levels: 2 suits devices/ID/cmd. With 0, every node holds " +
    "all routes. Changing from one non-zero value to another briefly pauses the tenant's publishes.",
  fields: [["Topic levels", {
    name: "levels", type: "number", min: 0, max: 16, value: t.route_key_levels ?? 0, required: true,
  }]],
  command: v => command("tenant set", [t.name, `route_key_levels=${Number(v.levels)}`]),
  run: v => patch(t, { route_key_levels: Number(v.levels) }),
  done: "Route key changed.",
});

const suspend = t => clusterAction("Suspend", {
  title: ["Suspend ", name(t.name), "?"],
  text: "This disconnects its clients, triggers their wills and blocks logins." + cleanSessions +
    " Sessions and messages continue to expire.",
  command: () => command("tenant suspend", [t.name]),
  request: () => ["PATCH", path`tenants/${t.name}`, {}, { suspended: true }],
  done: "Tenant suspended.",
});

const resume = t => clusterAction("Resume", {
  title: ["Resume ", name(t.name), "?"],
  text: "Its clients can connect again.",
  command: () => command("tenant resume", [t.name]),
  request: () => ["PATCH", path`tenants/${t.name}`, {}, { suspended: false }],
  done: "Tenant resumed.",
});

const remove = t => clusterAction("Remove", {
  title: ["Remove ", name(t.name), " and all its data?"], danger: true,
  text: "This deletes its users, API keys, ACL rules, bans, predefined topics, sessions, streams and messages. " +
    "Its clients are disconnected without their wills. Only a backup can restore the data.",
  fields: [["Type the tenant's name", { name: "again", required: true }]],
  command: () => command("tenant rm", [t.name]),
  request: () => ["DELETE", path`tenants/${t.name}`],
  async run({ again }, go) {
    if (again !== t.name) throw new Error("the name does not match this tenant");
    const answer = await go();
    location.hash = to("tenants", { tenant: "" });
    return answer;
  },
  done: "Tenant removed.",
});

const usage = (key, kind) =>
  [limits[key], t => used(t, key) + (t.limits[key] ? " of " + amount(key, t.limits[key]) : ""), kind];

export const tenants = ({ cursor }) => [
  heading("Tenants", add()),
  card("", paged("tenants", { cursor }, [
    ["Name", t => link("tenant", { id: t.name }, name(t.name))], ["State", t => state(t.state)],
    usage("quota.connections", "n"), usage("quota.sessions", "n minor"),
    usage("quota.inbox_bytes", "n minor"), usage("quota.retained_bytes", "n minor"),
  ])),
];

export function oneTenant({ id }) {
  const route = path`tenants/${id}`, part = show => live(() => get(route).then(show), 3);
  return [
    heading(["Tenant ", name(id)], part(t => row(state(t.state), setHosts(t), setRouteKey(t),
      t.name !== "default" && [t.state === "active" ? suspend(t) : resume(t), remove(t)]))),
    part(t => [
      card("", facts({
        "ID in logs": name(t.id), "TLS host names": t.hosts.join(", ") || none,
        "Route key": t.route_key_levels ? count(t.route_key_levels, "topic level") : none,
        "Go to": joined(["clients", "queues", "topics", "drops", "users", "rules", "bans"]
          .map(page => link(page, { tenant: inAddress(t) }, page))),
      })),
      card("Quotas and limits", table(Object.keys(limits), [
        ["Resource", key => limits[key]], ["Used", key => used(t, key), "n"],
        ["Limit", key => [t.limits[key] ? amount(key, t.limits[key]) : "none", " ", setLimit(t, key)], "n"],
      ])),
    ]),
  ];
}

/** The choice in the header. A cluster without tenants has none. */
export const chooser = () => caller.tenant ? ["Tenant ", name(caller.tenant)] : live(async () => {
  const { items } = await get("tenants", { limit: 1000, fields: "name", consistency: "stale" })
    .catch(() => ({ items: [] })); // the pages say what is wrong
  const names = new Set(["", ...items.map(inAddress), tenant() ?? ""]);
  return names.size > 1 && field("Tenant", {
    value: tenant() ?? "", options: [...names].map(n => [n, n || "default"]),
    onchange() {
      const { page, params } = here();
      location.hash = to(params.id ? page + "s" : page, { tenant: this.value }); // from an item to its list
    },
  });
}, 20);
