// Rates, latencies and drops, of the cluster or of one node.

import { get } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { losses } from "./drops.js";
import { millis, number, rate, size } from "./format.js";
import { live } from "./live.js";
import { card, note } from "./parts.js";
import { spanSwitch, spans } from "./range.js";
import { resourceCharts } from "./resources.js";

const quantiles = of => ({ "median": p => p[of]?.p50_ms, "99th percentile": p => p[of]?.p99_ms });

export function traffic(span = "1h", node) {
  return h("section.stack",
    h("div.heading", h("h2", node ? "Traffic and resources" : "Traffic"), spanSwitch(span)),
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
          losses({ dropped, refused }, { span, node, tenant: "" }, "No messages were dropped or refused.")),
      ];
    }, span === "24h" ? 20 : 3));
}
