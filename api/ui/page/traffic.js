// Rates, latencies and drops, of the cluster or of one node.

import { changed } from "./address.js";
import { get } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { millis, moment, none, number, rate, size } from "./format.js";
import { live } from "./live.js";
import { card, note, soft, table } from "./parts.js";

const spans = { "10m": "10 minutes", "1h": "hour", "24h": "day" };

const meanings = {
  denied: "The access rules did not allow it.",
  disk_low: "A disk is nearly full.",
  expired: "The message expired while it waited.",
  inbox_full: "An inbox was at its limit. See the settings inbox.*.",
  no_leader: "No majority committed it in time.",
  qos0_slow: "QoS 0, and the subscriber did not keep up.",
  retained_full: "The retained messages are at their limit.",
  session_ended: "The session ended while the message waited.",
  slow: "The subscriber was disconnected as too slow.",
  too_large: "The message is larger than the receiver takes.",
  uncertain: "QoS 0, and an earlier connection may have sent it.",
};

/** Counts by reason, for each of the outcomes given: { dropped: { expired: 3 } }. */
export function losses(outcomes, empty) {
  const rows = Object.entries(outcomes).flatMap(([outcome, counts]) =>
    Object.entries(counts).map(([reason, n]) => ({ outcome, reason, n })));
  return table(rows.sort((a, b) => b.n - a.n), [
    ["Reason", r => h("code", r.reason), "tight"],
    ["Meaning", r => meanings[r.reason] ?? none],
    ["Messages", r => `${number(r.n)} ${r.outcome}`, "n"],
  ], empty);
}

const quantiles = of => ({ "median": p => p[of]?.p50_ms, "99th percentile": p => p[of]?.p99_ms });

export function traffic(span = "1h", node) {
  const choice = ([value, text]) =>
    h("a", { href: changed({ span: value }), "aria-current": value === span && "true" }, text);
  return h("section.stack",
    h("div.heading", h("h2", "Traffic"),
      h("nav.switch", { "aria-label": "Time span" }, Object.entries(spans).map(choice))),
    live(async () => {
      const [past, { nodes }] = await Promise.all([get("history", { span, node }), get("status")]);
      const { dropped, refused } = past, firstEnd = Date.parse(past.points[0]?.at) + past.step_s * 1000;
      const young = node ? [] : nodes.filter(n => Date.parse(n.started_at) > firstEnd);
      return [
        past.missing_nodes.length > 0 &&
          note("warn", `These figures lack the part of ${past.missing_nodes.join(", ")}, also in the past.`),
        young.map(n => soft(`Node ${n.id} counts from its start at ${moment(n.started_at)} on.`)),
        h("div.charts",
          chart(past, "Messages a second", rate, { in: p => p.messages_in, out: p => p.messages_out }),
          chart(past, "Time to acknowledge", millis, quantiles("ack")),
          chart(past, "Time to deliver", millis, quantiles("delivery")),
          chart(past, "Bytes a second", size, { in: p => p.bytes_in, out: p => p.bytes_out }, 1024),
          chart(past, "Clients", number, { connected: p => p.clients }),
          chart(past, "Messages in inboxes", number, { waiting: p => p.queued })),
        card(`Dropped and refused in the last ${spans[span]}`,
          losses({ dropped, refused }, "No message was dropped or refused.")),
      ];
    }, span === "24h" ? 20 : 3));
}
