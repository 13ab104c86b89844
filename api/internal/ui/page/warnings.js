// The API reports a warning once for each node or Raft group. The page shows it once, and names them all.

import { visible } from "./format.js";
import { said } from "./parts.js";

/** One lost node can affect hundreds of Raft groups. Above this number they are counted instead of named. */
const groupsNamed = 10;

/**
 * @template T
 * @param {T[]} items
 * @param {(item: T) => unknown} key
 * @returns {T[][]} the lists of items with equal keys, in order of first appearance
 */
export function grouped(items, key) {
  /** @type {Map<string, T[]>} */
  const lists = new Map();
  for (const item of items) {
    const id = JSON.stringify(key(item)), list = lists.get(id) ?? [];
    list.push(item);
    lists.set(id, list);
  }
  return [...lists.values()];
}

/** @type {(kind: string, ids: string[]) => string} */
function subjects(kind, ids) {
  if (kind === "group" && ids.length > groupsNamed) return `${ids.length} more groups`;
  return visible(ids.length === 1 ? `${kind} ${ids[0]}` : `${kind}s ${ids.slice(0, -1).join(", ")} and ${ids.at(-1)}`);
}

/**
 * Merges warnings that differ only in the node or group that they begin with.
 * @param {string[]} warnings from the API
 * @returns {string[]} sentences to show
 */
export function merged(warnings) {
  const parsed = [...new Set(warnings)].map(text => {
    const [, kind, id, rest = text] = /^(node|witness|group) ([^\s:]+)(.*)$/s.exec(text) ?? [];
    return { text, kind, id, rest };
  });
  return grouped(parsed, w => [w.kind, w.rest]).map(([{ text, kind }, ...others]) => !others.length ? said(text)
    : `${said(text)} The same applies to ${subjects(kind === "group" ? kind : "node", others.map(w => w.id))}.`);
}

/**
 * The details of an alarm usually differ between nodes, so merged would keep them apart.
 * @param {string[]} warnings for a page that also has the table of alarms
 * @returns {string[]} the warnings, with a single one for each alarm that several nodes have
 */
export function summarizeAlarms(warnings) {
  const parsed = warnings.map(text => {
    const [, node, alarm] = /^node ([^\s:]+): (alarm \w+):/.exec(text) ?? [];
    return { text, node, alarm };
  });
  return grouped(parsed, w => w.alarm ?? w.text).flatMap(same => {
    const nodes = [...new Set(same.map(w => w.node))];
    return nodes.length === 1 ? same.map(w => w.text)
      : `${same[0].alarm} on ${subjects("node", nodes)}: see the table of alarms below`;
  });
}
