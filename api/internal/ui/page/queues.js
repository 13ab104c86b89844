// Queues: declared ones, consumer groups and plain shared subscriptions. Their list, and the page of one.

import { tenant } from "./address.js";
import { get, may, path } from "./api.js";
import { chart } from "./chart.js";
import { slowMembers } from "./counters.js";
import { messageCard } from "./deadletters.js";
import { h } from "./dom.js";
import { queueLosses } from "./drops.js";
import { command, duration, moment, number, size } from "./format.js";
import { searchable } from "./lists.js";
import { live } from "./live.js";
import {
  badge, card, clientLink, columns, facts, figures, heading, link, name, nodeLink, note, row, soft, state, table,
} from "./parts.js";
import { changeQueue, createQueue, deleteQueue, pauseQueue, purgeQueue, resumeQueue } from "./queueactions.js";
import { spanSwitch } from "./range.js";
import { groupCard, groupLag } from "./readers.js";
import { seconds, withUnit } from "./units.js";

/** @import { Group } from "./readers.js" */
/** @import { Columns } from "./streams.js" */
/** @typedef {{client_id: string, online: boolean, node: string | null, room: number, assigned: number, qos: number}} Member */
/** @typedef {{shard: number, queue: number, queue_bytes: number, assigned: number}} Sizes */
/**
 * @typedef {Sizes & {name: string, filter: string, strategy: string, keep_s?: number, expires_at: string | null,
 *   members: Member[], partitions?: number, queues?: (Sizes & {partition: number})[], group?: Group,
 *   declared?: {dead_letters: number} & Record<string, any>}} Queue
 */

/** @type {(q: Queue) => string} */
const wholeFilter = q => `$share/${q.name}/${q.filter}`;

/** @type {Columns<Queue>} */
const queueColumns = [
  ["Name", q => [link("queue", { id: q.name, filter: q.filter }, name(q.name)), q.declared?.paused && [" ", badge("warn", "paused")]]],
  ["Filter", q => name(q.filter)],
  ["Workers online", q => `${q.members.filter(m => m.online).length} of ${q.members.length}`, "n minor"],
  ["Stream lag", q => groupLag(q.group), "n minor"],
  ["Queued", q => number(q.queue), "n"], ["Dead letters", q => number(q.declared?.dead_letters), "n"],
];

/** @returns {Element[]} */
export const queues = () => [
  heading("Queues", createQueue()),
  searchable("shares", "name or filter", queueColumns, "There are no queues."),
  soft("A queue gives each message to one of its workers. The list includes consumer groups, and the shared " +
    "subscriptions that clients create by subscribing to $share/NAME/FILTER."),
];

/** @param {Record<string, any>} d the options of a declared queue */
const queueOptions = d => ({
  "Answers": d.explicit_ack && "explicit",
  "Order key": d.order_key,
  "Dead-letter queue": d.dead_letter_queue && name(d.dead_letter_queue),
  "Prefetch": d.prefetch || (d.explicit_ack ? "1 per partition" : "not set"),
  "Acknowledgement timeout": d.ack_timeout_s ? withUnit(d.ack_timeout_s, seconds) : "none",
  "Delivery limit": d.delivery_limit || "none",
  "Retry delay": d.retry_delay_s || d.ack_timeout_s || d.delivery_limit || d.explicit_ack ? withUnit(d.retry_delay_s || 1, seconds) : "none",
  "Rejected messages": d.dead_letter_rejected || d.explicit_ack ? "become dead letters" : "are deleted",
  "QoS 0 workers": d.refuse_qos0 || d.explicit_ack ? "are refused" : "are accepted",
  "Expired messages": d.dead_letter_expired && "become dead letters",
  "Overflowing messages": d.dead_letter_overflow && "become dead letters",
  "Deduplication window": d.dedup_window_s ? withUnit(d.dedup_window_s, seconds) : "off",
});

/** @type {(q: Queue) => string | false} why the queue delivers nothing */
function standstill(q) {
  const online = q.members.filter(m => m.online);
  if (q.declared?.paused) return "This queue is paused. It takes publishes, but its workers get no new jobs.";
  return online.every(m => m.assigned >= m.room) && (online.length
    ? "Every worker's in-flight window is full. Delivery resumes when they acknowledge messages."
    : q.group ? "No worker is connected. Messages wait in the stream until retention deletes them."
    : "No worker is connected. QoS 1 and 2 messages are queued.");
}

/** @param {Queue} q */
function summary(q) {
  const stopped = standstill(q), d = q.declared;
  return [
    soft("Workers subscribe to ", h("code", name(wholeFilter(q), 300)), "."),
    stopped && note("warn", stopped),
    d && d.dead_letters > 0 && note("warn", "This queue has dead letters. ", may("operator") ? [
      "Read and retry them below, or list them with:",
      h("code.block", command("queue messages", [q.name], { filter: q.filter, dead: true, tenant: tenant() })),
    ] : "Reading or retrying them needs the operator role."),
    figures({
      "Queued messages": number(q.queue), "Queue size": size(q.queue_bytes), "Assigned to workers": number(q.assigned),
      ...q.queues ? { "Partitions": q.partitions } : { "Shard": q.shard },
    }),
    d && figures({
      "Dead letters": number(d.dead_letters), "Awaiting a retry": number(d.retrying),
      "Rejected": number(d.rejected), "Sent with QoS 0": number(d.sent_qos0),
    }),
  ];
}

/** @type {(q: Queue, span: string) => Promise<unknown>} */
async function backlog(q, span) {
  const past = await get(path`shares/${q.name}/backlog`, { filter: q.filter, span });
  return [
    h("div.heading", h("h2", "Backlog"), spanSwitch(span)),
    past.missing_nodes.length > 0 &&
      note("warn", `Measurements from ${past.missing_nodes.join(", ")} are missing: no response.`),
    past.points.length === 0 ? card("", soft("There is no measurement in this time range. A new queue has its first within seconds."))
      : h("div.tall", chart(past, q.group ? "Queued and unread messages" : "Waiting and unfinished messages", number,
        { messages: (/** @type {{messages: number}} */ p) => p.messages })),
  ];
}

/** @type {Columns<Sizes & {partition: number}>} */
const partitionColumns = [
  ["Partition", p => String(p.partition)], ["Shard", p => p.shard, "n"],
  ["Queued messages", p => number(p.queue), "n"], ["Queue size", p => size(p.queue_bytes), "n minor"],
  ["Assigned to workers", p => number(p.assigned), "n minor"],
];

/** @param {Queue} q */
async function details(q) {
  const slow = await slowMembers(q.members.filter(m => m.online));
  /** @type {Columns<Member>} */
  const memberColumns = [
    ["Client ID", m => clientLink(m.client_id)],
    ["State", m => state(!m.online ? "offline" : slow.has(m.client_id) ? "slow" : "connected")],
    ["Node", m => nodeLink(m.node), "minor"], ["QoS", m => m.qos, "n minor"],
    ["In flight", m => `${number(m.assigned)} of ${number(m.room)}`, "n"],
  ];
  return [
    q.group && groupCard(q.group),
    columns(card("Workers", table(q.members, memberColumns)), card("Options", facts({
      "Kind": q.group ? "consumer group" : q.declared ? "declared queue" : "shared subscription",
      "Strategy": q.strategy, "Kept without workers": q.declared ? "until deleted" : duration(q.keep_s ?? 0),
      ...q.declared && queueOptions(q.declared),
      "Expires": q.expires_at && moment(q.expires_at),
    }), !q.declared && soft("To set options or to pause it, create a queue with the same name and filter. It keeps its messages."))),
    q.queues && card("Partitions", table(q.queues, partitionColumns)),
  ];
}

/**
 * @param {Record<string, string>} params
 * @returns {unknown[]}
 */
export function queue({ id, filter, span = "1h" }) {
  const route = path`shares/${id}`, dead = messageCard({ dead: true }), queued = messageCard({ dead: false });
  /** @type {(show: (q: Queue) => unknown, every?: number) => Element} */
  const part = (show, every) => live(async () => {
    const q = await get(route, { filter }).catch((/** @type {{status: number}} */ err) => {
      if (err.status < 400 || err.status >= 500) throw err; // the summary shows a refusal
    });
    return q && show(q);
  }, every);
  const long = span === "24h";
  return [
    heading(["Queue ", name(id)], part(q => row(
      q.declared && [changeQueue(q), q.declared.paused ? resumeQueue(q) : pauseQueue(q)],
      purgeQueue(q, { dead: false, changed: queued.clear }), !q.members.length && deleteQueue(q)))),
    live(async () => {
      const q = await get(route, { filter });
      for (const c of [dead, queued]) c.follow(q);
      return summary(q);
    }),
    part(q => backlog(q, span), long ? 20 : 2),
    dead.el, queued.el,
    part(q => queueLosses(wholeFilter(q), span), long ? 20 : 5),
    part(details),
  ];
}
