// Rates, latencies and drops, of the cluster or of one node.

import { changed } from "./address.js";
import { get } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { millis, none, number, rate, size } from "./format.js";
import { live } from "./live.js";
import { card, note, table } from "./parts.js";
import { resourceCharts } from "./resources.js";

const spans = { "10m": "10 minutes", "1h": "hour", "24h": "day" };

const meanings = {
  denied: "Denied by the ACL.",
  disk_low: "A disk is nearly full.",
  expired: "The message expired in the queue.",
  inbox_full: "A session queue was full. See the inbox.* settings.",
  no_leader: "No quorum committed the message in time.",
  qos0_slow: "The subscriber could not keep up with QoS 0 messages.",
  retained_full: "The limit for retained messages was reached.",
  share_uncertain: "The session of a shared subscription's member ended while a QoS 2 message was in flight.",
  session_ended: "The session expired or was deleted before delivery.",
  slow: "The subscriber was disconnected because it was too slow.",
  state_full: "The cluster had no memory for a new retained topic.",
  too_large: "The message exceeds the receiver's maximum packet size.",
  uncertain: "A QoS 0 message may already have been sent on an earlier connection.",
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
    h("div.heading", h("h2", node ? "Traffic and resources" : "Traffic"),
      h("nav.switch", { "aria-label": "Time range" }, Object.entries(spans).map(choice))),
    live(async () => {
      const past = await get("history", { span, node }), { dropped, refused } = past;
      return [
        past.missing_nodes.length > 0 &&
          note("warn", `Metrics from ${past.missing_nodes.join(", ")} are missing: no response. `,
            "The charts keep what was collected earlier."),
        h("div.charts",
          chart(past, "Messages per second", rate, { in: p => p.messages_in, out: p => p.messages_out }),
          chart(past, "Acknowledgement latency", millis, quantiles("ack")),
          chart(past, "Delivery latency", millis, quantiles("delivery")),
          chart(past, "Bytes per second", size, { in: p => p.bytes_in, out: p => p.bytes_out }, 1024),
          chart(past, "Clients", number, { connected: p => p.clients }),
          chart(past, "Queued messages", number, { waiting: p => p.queued }),
          node && resourceCharts(past)),
        card(`Dropped and refused messages in the last ${spans[span]}`,
          losses({ dropped, refused }, "No messages were dropped or refused.")),
      ];
    }, span === "24h" ? 20 : 3));
}
