// Measures the Topics page under load: its memory, its answers to a click and a search, and the memory of the nodes.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { browser, patience, scene, settled, visit } from "./scene.js";

const seconds = Number(process.env.FLOTILLA_DASHBOARD_SECONDS ?? 180); // the values reach their bound after a minute
const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
page.setDefaultTimeout(patience);
page.on("pageerror", err => assert.fail(err));
const devtools = await page.context().newCDPSession(page);
await devtools.send("Performance.enable");

const mib = bytes => Math.round(bytes / 2 ** 20);
const rss = () => scene.nodes.map(({ pid }) =>
  mib(1024 * /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1])).join(", ") + " MiB";
const metrics = async () =>
  Object.fromEntries((await devtools.send("Performance.getMetrics")).metrics.map(m => [m.name, m.value]));
const item = text => page.getByRole("treeitem").filter({ hasText: text }).first();

/** The milliseconds from an event in the page to the first frame in which an element has a text. */
async function answer(event, act, selector, text) {
  await page.evaluate(([event, selector, text]) => {
    window.answered = new Promise(done => addEventListener(event, ({ timeStamp }) => {
      const look = () => document.querySelector(selector)?.textContent.includes(text)
        ? setTimeout(() => done(Math.round(performance.now() - timeStamp))) : requestAnimationFrame(look);
      requestAnimationFrame(look);
    }, { once: true, capture: true }));
  }, [event, selector, text]);
  await act();
  return page.evaluate(() => window.answered);
}

await sleep(seconds * 1000 / 6); // the nodes adjust to the messages
console.log(`load ${loadavg()[0]}; RSS of the nodes without the page: ${rss()}`);
await visit(page, "topics");
await item("fleet").click();
for (let part = 1; part <= 6; part++) {
  const before = await metrics();
  await sleep(seconds * 1000 / 6);
  const after = await metrics(), busy = (after.ThreadTime - before.ThreadTime) / (after.Timestamp - before.Timestamp);
  await devtools.send("HeapProfiler.collectGarbage");
  const { JSHeapUsedSize: heap, Nodes: nodes } = await metrics();
  console.log(`${await item("fleet").locator(".below").innerText()}: JS heap ${mib(heap)} MiB (${mib(after.JSHeapUsedSize)} ` +
    `before a collection), ${nodes} DOM nodes, ${Math.round(100 * busy)} % of a CPU, RSS ${rss()}`);
  assert.ok(heap < 256 << 20 && nodes < 5000, "the page exceeds its bounds");
}
await page.getByText(/^100,00\d topics/).waitFor();
console.log(`state: ${await page.locator("main .heading .badge").first().innerText()}`);

await item("fleet").click();
console.log(`open 100,000 siblings: ${await answer("click", () => item("fleet").click(), ".topics", "device-1")} ms`);
await page.locator(".topics").evaluate(el => el.scrollTo(0, 50000 * 28));
const clicks = [];
for (let i = 50001; i <= 50005; i++) {
  clicks.push(await answer("click", () => item("device-" + i).click(), "[aria-label=Value]", "device-" + i));
}
await page.locator(".value", { hasText: "celsius" }).waitFor();
console.log(`select a topic: ${clicks.join(", ")} ms`);
const folder = process.env.FLOTILLA_SCREENSHOTS;
if (folder) await page.screenshot({ path: `${folder}/explorer-load.png`, fullPage: true });

const search = text => () => page.getByLabel("Search").fill(text); // the page waits 250 ms for more typing
console.log(`search loaded topics: ${await answer("input", search("e-77777"), ".topics", "device-77777")} ms`);
await settled(page);
console.log(`search the last retained topics: ${await answer("input", search("rgb"), ".topics", "lamp-2")} ms`);
await item("RGB").click();
await page.locator(".value", { hasText: "ffb428" }).waitFor();
await browser.close();
