// Measures the time until the overview is usable, the weight of the page, and the work of the nodes.

import { readdirSync, readFileSync } from "node:fs";
import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { address, browser, scene, settled, visit } from "./scene.js";

const seconds = Number(process.env.FLOTILLA_DASHBOARD_SECONDS ?? 18); // the slower parts load every 9 s

/** Runs in the page. Usable is the frame after all parts have their data, counted from the navigation. */
function stopwatch() {
  window.usable = new Promise(done => new MutationObserver(() => {
    if (!document.querySelector("figure") || document.querySelector("[aria-busy]")) return;
    requestAnimationFrame(() => setTimeout(() => done(performance.now())));
  }).observe(document, { subtree: true, childList: true, attributes: true }));
}

async function firstVisit() {
  const page = await browser.newPage(); // with an empty cache
  await page.addInitScript(stopwatch);
  await sleep(1000); // the new window has finished its own start
  await page.goto(address("overview"), { waitUntil: "commit" });
  const ms = await page.evaluate(() => window.usable);
  await settled(page);
  const bytes = await page.evaluate(() =>
    performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0));
  await page.close();
  return { ms, bytes };
}

const busyNanos = ({ pid }) => readdirSync(`/proc/${pid}/task`)
  .reduce((n, task) => n + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8")), 0);

/** The percentage of one processor that each node uses. */
async function usage(forSeconds) {
  const before = scene.nodes.map(busyNanos), began = performance.now();
  await sleep(forSeconds * 1000);
  return scene.nodes.map((n, i) => (busyNanos(n) - before[i]) / (performance.now() - began) / 1e4);
}

const percents = list => list.map(p => p.toFixed(2) + " %").join(", ");
const visits = [];
for (let i = 0; i < 5; i++) visits.push(await firstVisit());
const times = visits.map(v => Math.round(v.ms)).sort((a, b) => a - b);
console.log(`${scene.meters} clients, load ${loadavg()[0]}`);
console.log(`usable after ${times[2]} ms, the median of ${times.join(", ")} (mark: 300 ms)`);
console.log(`weight with headers and answers: ${Math.round(visits[0].bytes / 1024)} KiB (mark: 200 KiB)`);

const idle = await usage(seconds), page = await browser.newPage();
console.log(`processor of n1, n2, n3 without a page: ${percents(idle)}`);
for (const view of ["overview", "clients"]) {
  await visit(page, view);
  const open = await usage(seconds);
  console.log(`more with ${view} open at n1: ${percents(open.map((p, i) => p - idle[i]))} (mark: 1 %)`);
}
await browser.close();
