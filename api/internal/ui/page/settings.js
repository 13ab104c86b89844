// The settings of the cluster.

import { action } from "./action.js";
import { get } from "./api.js";
import { h } from "./dom.js";
import { command } from "./format.js";
import { live } from "./live.js";
import { card, filtered, heading, name, soft, table } from "./parts.js";

const effects = { live: "immediately", new_connections: "for new connections", never: "fixed at bootstrap" };

const change = s => s.changes !== "never" && action("admin", "Change", {
  title: ["Change ", name(s.key), "?"],
  text: `Current value: ${s.value}. ${s.help} A change applies on every node, ${effects[s.changes]}.`,
  fields: [["New value", {
    name: "value", value: s.value, required: true, options: s.kind === "bool" ? ["true", "false"] : s.words,
  }]],
  command: ({ value }) => command("settings set", [s.key, value]),
  request: ({ value }) => ["PATCH", "settings", {}, { [s.key]: value }],
  done: "Setting changed.",
});

export const settings = () => [
  heading("Settings"),
  card("", filtered([["Search", { name: "q", type: "search" }]], ({ q = "" }) => live(async () => {
    const { items } = await get("settings", { limit: 1000 });
    return table(items.filter(s => `${s.key} ${s.help}`.toLowerCase().includes(q.toLowerCase())), [
      ["Setting", s => [name(s.key), soft(s.help)]], ["Takes effect", s => effects[s.changes], "tight minor"],
      ["Value", s => h("div.row.end", h("b", s.value), change(s)), "n"],
    ], "No matches.");
  }, 3))),
];
