// Client ids, users and networks that are kept out.

import { action } from "./action.js";
import { tenant } from "./address.js";
import { may, path, send } from "./api.js";
import { command, moment } from "./format.js";
import { paged } from "./lists.js";
import { card, heading, name } from "./parts.js";

/** Bans a subject. Without one, the question asks for it. */
export const ban = (label, subject) => action("admin", label, {
  title: subject ? ["Ban ", name(subject), "?"] : "Add a ban?",
  text: [
    "Connections close without their wills, and logins are refused. Sessions stay.",
    !subject && " A network that the default tenant bans is banned for all tenants.",
  ],
  fields: [
    ...subject ? [] : [["Subject: client:ID, user:NAME or addr:NETWORK", { name: "who", required: true }]],
    ["For hours", { name: "hours", type: "number", min: 1, placeholder: "for ever" }],
    ["Reason, for other operators", { name: "reason" }],
  ],
  command: ({ who = subject, hours, reason }) =>
    command("ban add", [who], { ttl: hours && hours + "h", reason, tenant: tenant() }),
  run: ({ who = subject, hours, reason }) =>
    send("POST", "bans", {}, { subject: who, ttl_s: hours * 3600, reason }),
  done: "The ban is added.",
});

const lift = b => action("admin", "Lift", {
  title: ["Lift the ban of ", name(b.subject), "?"],
  text: "Whoever it has kept out can log in again at once.",
  command: () => command("ban rm", [b.subject], { tenant: tenant() }),
  run: () => send("DELETE", path`bans/${b.subject}`),
  done: "The ban is lifted.",
});

export const bans = ({ cursor }) => [
  heading("Bans", ban("Add a ban")),
  card("", paged("bans", { cursor }, [
    ["Subject", b => name(b.subject)], ["Reason", b => name(b.reason, 256), "minor"],
    ["Since", b => moment(b.created_at), "n minor"],
    ["Ends", b => b.expires_at ? moment(b.expires_at) : "never", "n"], may("admin") && ["Action", lift, "n"],
  ], { empty: "Nobody is banned." })),
];
