// Current counts for the confirmations of destructive actions. The command line's equivalent is the Go package
// cmd/flotilla/internal/impact.

import { get, path } from "./api.js";
import { fill, h } from "./dom.js";
import { number, size } from "./format.js";
import { facts } from "./parts.js";

/** @typedef {Record<string, Promise<number | string | undefined>>} Counts by label */
/** @typedef {{client_id: string, durable: boolean, inbox_depth: number}} Session */
/** @typedef {{name: string, filter: string, keep_s: number, queue: number, members: {client_id: string}[]}} Share */
/**
 * @template T
 * @typedef {{items: T[], meta: {next_cursor?: string, count_hint?: number}}} List
 */

const maxPage = 1000;

export const lastMember =
  " A shared subscription that loses its last member is deleted with its queue, unless it is persistent.";
export const sharedMessages =
  " Messages of a shared subscription return to its queue, except QoS 2 messages that may have been sent." + lastMember;
export const cleanSessions =
  " Persistent sessions are kept. Clean sessions are deleted with their undelivered messages." + lastMember;
export const disallowed =
  " Subscriptions and queued messages that are no longer allowed are deleted. Their number is unknown." + lastMember;

/**
 * Shows each count when it arrives. The confirmation does not wait, so it stays usable during an outage.
 * @param {Counts} counts
 * @returns {Element}
 */
export const showCounts = counts => h("div.counts", { "aria-live": "polite" },
  facts(Object.fromEntries(Object.entries(counts).map(([label, pending]) => {
    const value = h("b", "counting…");
    pending.catch(() => undefined).then(n => fill(value, number(n ?? "unknown")));
    return [label, value];
  }))));

/** @type {(firstPage: List<unknown>) => number | undefined} */
const total = ({ items, meta }) => meta.next_cursor ? meta.count_hint : items.length;

/**
 * @param {string[]} conditions
 * @param {Record<string, unknown>} [query]
 * @returns {Promise<List<Session>>} the longest queues first. It fails unless every shard responds.
 */
const sessionsWith = (conditions, query) => get(
  "sessions?" + new URLSearchParams([["sort", "-inbox_depth"], ...conditions.map(c => ["filter", c])]),
  { limit: 1, ...query });

/**
 * A member that has unsubscribed is listed until it has acknowledged its messages, so each one is checked.
 * @param {Share} share
 * @param {string[]} leaving client IDs
 * @returns {Promise<boolean>} whether the broker deletes the shared subscription when these clients leave
 */
async function losesLastMember({ name, filter, keep_s, members }, leaving) {
  const others = members.filter(m => !leaving.includes(m.client_id));
  if (keep_s > 0 || others.length === members.length) return false;
  for (const { client_id: client } of others) {
    if ((await get("subscriptions", { client, filter: `$share/${name}/${filter}` })).items.length) return false;
  }
  return true;
}

/**
 * @param {string[]} leaving client IDs
 * @param {{name?: string, filter?: string}} [only]
 * @returns {Promise<Share[]>} the shared subscriptions that the broker deletes when these clients leave
 */
async function deserted(leaving, only) {
  /** @type {List<Share>} */
  const { items, meta } = await get("shares", { ...only, limit: maxPage }), found = [];
  if (meta.next_cursor) throw new Error("too many shared subscriptions to count");
  for (const share of items) if (await losesLastMember(share, leaving)) found.push(share);
  return found;
}

/** @type {(shares: Promise<Share[] | undefined>) => Counts} */
const desertedCounts = shares => ({
  "Shared subscriptions deleted": shares.then(all => all?.length),
  "Messages in their queues": shares.then(all => all?.reduce((n, s) => n + s.queue, 0)),
});

/**
 * @param {string} id a client ID
 * @returns {Counts}
 */
export function queueCounts(id) {
  /** @type {Promise<Session & {inflight: number}>} */
  const session = get(path`sessions/${id}`);
  return {
    // A clean session has its queue in the connection, which does not report its length.
    "Queued messages": session.then(s => s.durable ? s.inbox_depth : undefined),
    "Of these, sent but not acknowledged": session.then(s => s.inflight),
  };
}

/** @type {(id: string) => Counts} */
export const sessionCounts = id => ({
  "Subscriptions": get(path`sessions/${id}`).then((/** @type {{subscriptions: number}} */ s) => s.subscriptions),
  ...queueCounts(id), ...desertedCounts(deserted([id])),
});

/** @type {(id: string, name: string, wholeFilter: string) => Counts} */
export const memberCounts = (id, name, wholeFilter) =>
  desertedCounts(deserted([id], { name, filter: wholeFilter.slice(`$share/${name}/`.length) }));

/** @type {(share: Share & {declared?: object}) => Counts} */
export function shareCounts({ name, filter, declared }) {
  /** @type {Promise<Share & {declared: {dead_letters: number}}>} */
  const now = get(path`shares/${name}`, { filter });
  return {
    "Queued messages": now.then(s => s.queue), ...declared && { "Dead letters": now.then(s => s.declared.dead_letters) },
  };
}

/**
 * @param {string} user
 * @returns {Counts}
 */
export function userCounts(user) {
  const owned = sessionsWith(["username=" + user], { limit: maxPage });
  return {
    "Sessions": owned.then(total),
    "Queued messages": owned.then(({ items, meta }) =>
      (meta.next_cursor || items.some(s => !s.durable) ? "at least " : "") + items.reduce((n, s) => n + s.inbox_depth, 0)),
    ...desertedCounts(owned.then(({ items, meta }) => meta.next_cursor ? undefined : deserted(items.map(s => s.client_id)))),
  };
}

/**
 * @param {string} condition selects the sessions whose clients are disconnected
 * @param {{tenant?: string}} [query]
 * @returns {Counts}
 */
export const connectionCounts = (condition, query) => ({
  "Connected clients": sessionsWith([condition, "connected=true"], query).then(total),
  "Clean sessions": sessionsWith([condition, "expiry_s=0"], query).then(total),
});

/**
 * @param {string} id a node ID
 * @returns {Counts}
 */
export function nodeCounts(id) {
  /** @type {Promise<{nodes: {id: string, clients: number, started_at?: string}[], groups: {replicas: string[]}[]}>} */
  const status = get("status");
  return {
    "Replicas": status.then(s => s.groups.filter(g => g.replicas.includes(id)).length),
    // Only a node that responds has a start time.
    "Connected clients": status.then(s => s.nodes.find(n => n.id === id && n.started_at)?.clients),
  };
}

/**
 * @param {string} tenant its name
 * @returns {Counts}
 */
export function tenantCounts(tenant) {
  // The usage alone would report the last known counts of an unavailable shard, or zero.
  const usage = sessionsWith([], { tenant }).then(() => get(path`tenants/${tenant}`)).then(t => t.usage);
  return {
    "Users": get("users", { tenant, limit: 1 }).then(total), "Sessions": usage.then(u => u.sessions),
    "Shared subscriptions": usage.then(u => u.shares), "Queued bytes": usage.then(u => size(u.inbox_bytes)),
    "Retained messages": usage.then(u => u.retained), "Streams": get("streams", { tenant, limit: 200 }).then(total),
  };
}
