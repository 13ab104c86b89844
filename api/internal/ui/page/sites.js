// The state of a cluster that spans two sites.

import { get } from "./api.js";
import { h } from "./dom.js";
import { badge, card, joined, name, nodeLink, note, problem, said, soft, table } from "./parts.js";

/**
 * @typedef {{name: string, nodes: string[], unreachable: string[], groups: number, promotable: boolean,
 *   reason?: string}} Site
 * @typedef {{state: string, detail: string, groups: number, sites: Site[], witness?: string,
 *   automatic: boolean}} SiteStatus
 */

/** For each request the node connects to all others, so a response is reused for this many milliseconds. */
const maxAge = 10000;

/** @type {Record<string, [string, string]>} */
const states = {
  protected: ["good", "Protected"], degraded: ["warn", "Degraded"], catching_up: ["warn", "Catching up"],
  alone: ["warn", "One site serves alone"], no_quorum: ["bad", "No quorum"], conflict: ["bad", "Both sites were promoted"],
};

/** @type {{at: number, healthy?: boolean, status?: SiteStatus, failure?: unknown}} */
let last = { at: -Infinity };

/** @param {SiteStatus} status */
function failover({ witness, automatic }) {
  if (automatic) return soft("Failover is automatic, with the witness ", nodeLink(witness), ".");
  if (!witness) return soft("Failover is manual, because there is no witness.");
  return soft("Failover is not automatic, because the witness ", nodeLink(witness), " is unavailable or failover.auto is false.");
}

/** @param {SiteStatus} status */
function describe(status) {
  const [tone, title] = states[status.state] ?? ["warn", status.state];
  /** @type {[string, (site: Site) => unknown, string?][]} */
  const columns = [
    ["Site", s => name(s.name), "tight"], ["Nodes", s => joined(s.nodes.map(nodeLink))],
    ["Unreachable", s => joined(s.unreachable.map(nodeLink)), "minor"],
    ["Raft groups", s => `${s.groups} of ${status.groups}`, "n minor"],
    ["Promotable", s => s.promotable ? badge("good", "yes") : [badge("bad", "no"), " ", said(s.reason)]],
  ];
  return [note(tone, h("p", h("b", title + ". "), said(status.detail))), table(status.sites, columns), failover(status)];
}

/**
 * Returns the card of the sites, or false if the cluster has none.
 * @param {{healthy: boolean, zone_tolerance?: object}} cluster
 */
export async function sitesCard({ healthy, zone_tolerance: zones }) {
  if (healthy && !zones) return false; // a node that has restarted without a quorum may not know the zones
  if (healthy !== last.healthy || performance.now() - last.at > maxAge) {
    try {
      last = { status: await get("sites", {}), healthy, at: performance.now() };
    } catch (failure) {
      last = { status: last.status, failure, healthy, at: performance.now() };
    }
  }
  if (!last.status?.sites.length) return false;
  return card("Sites", last.failure ? problem(last.failure) : describe(last.status));
}
