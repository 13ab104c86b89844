// The first page.

import { get } from "./api.js";
import { deadLetterQueues } from "./deadletters.js";
import { dropsOfAlarm } from "./drops.js";
import { latest } from "./events.js";
import { moment, number, sum } from "./format.js";
import { answers, groupTable, health } from "./health.js";
import { live } from "./live.js";
import { nodeTable } from "./nodes.js";
import { card, columns, figures, heading, joined, nodeLink, said, table } from "./parts.js";
import { sitesCard } from "./sites.js";
import { traffic } from "./traffic.js";
import { grouped } from "./warnings.js";

async function summary() {
  const status = await get("status"), { nodes } = status;
  const alarms = [...status.reasons, ...status.hints ?? []].some(r => r.includes(": alarm ")) ? (await get("alarms")).items : [];
  const led = status.groups.every(g => answers(nodes.find(n => n.id === g.leader))); // leaders count sessions
  return [
    health(status),
    await sitesCard(status),
    figures({
      "Nodes responding": `${nodes.filter(answers).length} of ${nodes.length}`,
      "Connected clients": number(sum(nodes, n => n.clients)),
      "Persistent sessions": led ? number(sum(nodes, n => n.sessions)) : "unknown",
      "Alarms": number(alarms.length),
    }),
    alarms.length > 0 && card("Alarms", table(grouped(alarms, a => [a.name, a.detail]), [
      ["Alarm", ([a]) => a.name, "tight"], ["Nodes", same => joined(same.map(a => nodeLink(a.node)))],
      ["Detail", ([a]) => [said(a.detail), dropsOfAlarm(a)]],
      ["Since", same => moment(Math.min(...same.map(a => Date.parse(a.since)))), "n minor"],
    ])),
    status.dead_letters && deadLetterQueues(status.dead_letters),
  ];
}

export const overview = ({ span }) => [
  heading("Overview"),
  live(summary),
  traffic(span),
  card("Nodes", live(nodeTable)),
  columns(
    card("Raft groups", live(() => get("status").then(s => groupTable(s.groups, s.nodes)))),
    latest()),
];
