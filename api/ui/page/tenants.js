// Tenants with their quotas, and the choice of the tenant that the other pages show.

import { action } from "./action.js";
import { here, tenant, to } from "./address.js";
import { caller, get, path, send } from "./api.js";
import { command, count, none, number, size, words } from "./format.js";
import { paged } from "./lists.js";
import { live } from "./live.js";
import { card, facts, field, heading, joined, link, name, row, state, table } from "./parts.js";

const limits = {
  "quota.connections": "Connections", "quota.sessions": "Sessions", "quota.subscriptions": "Subscriptions",
  "quota.inbox_bytes": "Bytes in inboxes", "quota.retained_bytes": "Retained bytes", "quota.users": "Users",
  "quota.messages": "Messages a second", "quota.bytes": "Bytes a second",
  "client.messages": "Messages a second, of a client", "client.bytes": "Bytes a second, of a client",
  "client.packet_size": "Bytes of a packet", "client.logins": "Logins a minute, of a client",
};
const amount = (key, n) => /bytes|size/.test(key) ? size(n) : number(n);
const used = (t, key) => amount(key, t.usage?.[key.replace("quota.", "")]);
const inAddress = t => t.name === "default" ? "" : t.name;

/** A tenant's own administrators cannot change the tenant. */
const clusterAction = (label, question) => !caller.tenant && action("admin", label, question);
const patch = (t, change) => send("PATCH", path`tenants/${t.name}`, {}, change);

const add = () => clusterAction("Add a tenant", {
  title: "Add a tenant?",
  text: "It shares no client, user or topic with the others. It denies every topic until it has rules.",
  fields: [["Name", { name: "tenant", required: true }]],
  command: v => command("tenant add", [v.tenant]),
  run: v => send("POST", "tenants", {}, { name: v.tenant }),
  done: "The tenant is added.",
});

const setLimit = (t, key) => clusterAction("Change", {
  title: [`Change ${key} of `, name(t.name), "?"],
  text: "The tenant's clients are refused or slowed down at this limit. 0 is no limit.",
  fields: [[limits[key], { name: "n", type: "number", min: 0, value: t.limits[key] ?? 0, required: true }]],
  command: v => command("tenant set", [t.name, `${key}=${Number(v.n)}`]),
  run: v => patch(t, { limits: { [key]: Number(v.n) } }),
  done: "The limit is changed.",
});

const setHosts = t => clusterAction("Change hosts", {
  title: ["Change the hosts of ", name(t.name), "?"],
  text: "A client that asks for one of these names by TLS logs in to this tenant.",
  fields: [["Host names, separated by commas", { name: "hosts", value: t.hosts.join(", ") }]],
  command: v => command("tenant set", [t.name, "hosts=" + words(v.hosts)]),
  run: v => patch(t, { hosts: words(v.hosts) }),
  done: "The hosts are changed.",
});

const suspend = t => clusterAction("Suspend", {
  title: ["Suspend ", name(t.name), "?"],
  text: `This disconnects ${count(t.usage.connections, "client")} and lets none in. The tenant's data stays.`,
  command: () => command("tenant suspend", [t.name]),
  run: () => patch(t, { suspended: true }),
  done: "The tenant is suspended.",
});

const resume = t => clusterAction("Resume", {
  title: ["Resume ", name(t.name), "?"],
  text: "Its clients can connect again.",
  command: () => command("tenant resume", [t.name]),
  run: () => patch(t, { suspended: false }),
  done: "The tenant is resumed.",
});

const remove = t => clusterAction("Remove", {
  title: ["Remove ", name(t.name), " with all that it has?"], danger: true,
  text: `This deletes its users and rules, ${count(t.usage.sessions, "session")} and ` +
    `${count(t.usage.retained, "retained message")}. Only a backup brings them back.`,
  fields: [["Type the tenant's name", { name: "again", required: true }]],
  command: () => command("tenant rm", [t.name]),
  async run({ again }) {
    if (again !== t.name) throw new Error("that is not the name of this tenant");
    const answer = await send("DELETE", path`tenants/${t.name}`);
    location.hash = to("tenants", { tenant: "" });
    return answer;
  },
  done: "The tenant is removed.",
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
    heading(["Tenant ", name(id)], part(t => row(state(t.state), setHosts(t),
      t.name !== "default" && [t.state === "active" ? suspend(t) : resume(t), remove(t)]))),
    part(t => [
      card("", facts({
        "Id in logs": name(t.id), "TLS host names": t.hosts.join(", ") || none,
        "Go to its": joined(["clients", "topics", "users", "rules", "bans"]
          .map(page => link(page, { tenant: inAddress(t) }, page))),
      })),
      card("Quotas and limits", table(Object.keys(limits), [
        ["What", key => limits[key]], ["Used", key => used(t, key), "n"],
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
