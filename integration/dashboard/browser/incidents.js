// The pages that tell what happened. The jobs share one cluster and one tab; the last one kills a node.

import assert from "node:assert/strict";
import { after } from "node:test";
import axe from "axe-core";
import {
  api, card, confirm, counted, dialog, follow, job, open, page, paste, press, rowOf, sees, type, until,
} from "./operator.js";
import { browser, scene, settled } from "./scene.js";

after(() => browser.close());

const [vanished] = scene.hostile, timeline = card("Timeline");
const firstCells = () => page.locator("tbody td:first-child").allTextContents();

/**
 * @param {string} label of a select
 * @param {string} option
 */
const choose = (label, option) =>
  page.getByRole("combobox", { name: label }).selectOption({ label: option });

/**
 * Checks that the page fits a phone and shows names as text.
 * @param {string} name of its screenshots
 * @param {{audit?: boolean}} [options] audit also runs axe, which is slow
 */
async function inspect(name, { audit } = {}) {
  await settled(page);
  assert.equal(await page.locator("main img").count(), 0);
  assert.doesNotMatch(await page.textContent("main"), /\u202e/);
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    const folder = process.env.FLOTILLA_SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${name}-${width}.png`, fullPage: true });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
  }
  if (!audit) return;
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() =>
    window.axe.run("main", { resultTypes: ["violations"] }));
  assert.deepEqual(violations.map(v => `${v.help}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`), []);
}

job("follow the messages of a client that has no session", async () => {
  await api("settings", "PATCH", { "mqtt.slow_after": "1s" }); // for the next jobs
  const query = new URLSearchParams({ client: vanished });
  await until(async () => (await api("history/messages?" + query)).messages.some(m => m.outcome === "acknowledged"));
  await open("clients", { q: vanished });
  await follow("open the page for this exact ID");
  await sees(/^disconnected$/, timeline);
  await inspect("timeline");
  await choose("Show", "Published messages");
  await sees("no subscriber", rowOf("nobody/odd<img"));
  await sees(/^acknowledged( \(uncertain\))?$/, rowOf("readings/1"));
  await timeline.locator("tr", { hasText: "readings/1" }).locator("summary").click();
  await sees("billing-1", timeline.locator("li"));
  await inspect("outcomes", { audit: true });
  await type("Until", "2020-01-01T03:30", timeline);
  await sees("Nothing was recorded.", timeline);
});

job("follow the messages of a topic", async () => {
  await open("topics", { topic: "plant/1/state" });
  await follow("Message history of this topic");
  await sees("plant-gateway", rowOf("plant/1/state"));
  await type("Topic or filter", "plant/#");
  await rowOf("plant/4/temperature").locator("summary").click();
  await sees("archive", rowOf("plant/4/temperature").locator("li"));
  await inspect("history");
});

job("an uncertain or summarized outcome is not green", async () => {
  const real = await api("history/messages?topic=readings/1");
  const messages = [{}, { uncertain: true }, { outcome: "summarized" }, { outcome: "dropped", problem: true, uncertain: true }]
    .map(fate => ({ ...real.messages[0], outcome: "acknowledged", problem: false, uncertain: false, ...fate }));
  await page.route(/history\/messages/, route => route.fulfill({ json: { ...real, messages } }));
  const badges = await open("history", { topic: "readings/1" })
    .then(() => page.locator("main .badge").evaluateAll(all => all.map(b => `${b.classList[1]} ${b.textContent}`)))
    .finally(() => page.unrouteAll());
  assert.deepEqual(badges,
    ["good acknowledged", "plain acknowledged (uncertain)", "plain summarized", "plain dropped (uncertain)"]);
});

job("page through a long timeline", async () => {
  await until(async () => (await api("history/client?client=chatterbox&limit=25")).next_cursor);
  await open("client", { id: "chatterbox" });
  await follow("Older", timeline);
  await follow("Newer", timeline);
  await timeline.getByRole("link", { name: "Newer" }).waitFor({ state: "detached" });
  await sees("debug/chatter", timeline);
});

job("limit events to a time range", async () => {
  await open("events", { client: "archive", since: new Date(Date.now() - 3600000).toISOString() });
  await sees("client.connected");
  await inspect("events");
  await type("From", "2020-01-01T03:00");
  await type("Until", "2020-01-01T03:30");
  await sees("No matching events.");
  assert.match(decodeURIComponent(page.url()), /until=20\d\d-\d\d-\d\dT\d\d:\d\d:00Z/);
});

job("a stuck consumer is not green, also on a phone", async () => {
  await until(async () => (await api("clients/line-display")).state === "slow");
  for (const [view, params] of [
    ["client", { id: "line-display" }], ["clients", { q: "line-display" }], ["sessions", { q: "line-display" }],
  ]) {
    await page.setViewportSize({ width: 390, height: 800 });
    await open(view, params);
    await sees(/^slow$/, page.locator("main .badge.warn"));
    assert.equal(await page.locator("main .good").count(), 0, view);
    if (view === "client") await inspect("stuck");
  }
  await page.setViewportSize({ width: 1280, height: 800 });
});

job("find the noisy client, its topic and the slow consumer", async () => {
  await open("top");
  await sees("chatterbox", card("Noisy clients"));
  await sees("debug/chatter", card("Busy topics"));
  await sees("line-display", card("Slow consumers"));
  await inspect("top", { audit: true });
  await follow("List all slow clients");
  await until(async () => String(await firstCells()) === "line-display");
});

job("sort and filter clients and sessions", async () => {
  await open("clients");
  await choose("Sort by", "Bytes in");
  await sees("Bytes in", page.locator("thead"));
  assert.equal((await firstCells())[0], "chatterbox");
  await inspect("clients");
  await Promise.all([page.waitForRequest(/sort=-bytes_in/), page.getByLabel("Search").press("Enter")]);
  await type("Node", "n3");
  await until(async () => String(await firstCells()) === "meter-00002");
  await open("sessions", { sort: "-inbox_depth", queued: "1" });
  assert.deepEqual(await firstCells(), ["archive", "line-display"]);
  await inspect("sessions");
  await choose("State", "Connected");
  await until(async () => String(await firstCells()) === "line-display");
});

job("the API accepts every order that a list offers", async () => {
  for (const list of ["clients", "sessions"]) {
    await open(list);
    const sorts = await page.locator("select[name=sort] option").evaluateAll(all => all.map(o => o.getAttribute("value")));
    assert.ok(sorts.length > 2, list);
    for (const sort of sorts) assert.ok((await api(`${list}?limit=1&sort=${sort ?? ""}`)).items, `${list} by ${sort}`);
  }
});

job("subscribe, unsubscribe and purge on behalf of a client", async () => {
  const filters = async () => (await api("subscriptions?client=archive")).items.map(s => `${s.filter} ${s.qos}`);
  await open("client", { id: "archive" });
  await press("Add subscription");
  await type("Topic filter", "alarms/#/x", dialog);
  await press("Add subscription", dialog);
  await dialog.getByRole("alert").waitFor();
  await type("Topic filter", "alarms/#", dialog);
  await confirm("Add subscription", "flotilla subscription add archive 'alarms/#' --qos 1");
  await sees("alarms/#", card("Subscriptions")); // the rows have moved
  await press("Remove", rowOf("plant/#"));
  await confirm("Remove", "flotilla subscription rm archive 'plant/#'");
  assert.deepEqual(await filters(), ["alarms/# 1"]);
  await press("Add subscription");
  await type("Topic filter", "orders/+", dialog);
  await dialog.getByRole("combobox").selectOption("0");
  await paste();
  assert.deepEqual(await filters(), ["alarms/# 1", "orders/+ 0"]);
  await press("Purge queue");
  await confirm("Purge queue", "flotilla session purge archive");
  await sees("Purged 8 messages");
  await sees("The queue is empty.");
});

/**
 * Opens a confirmation, checks its counts and cancels it.
 * @param {string} label of its button
 * @param {string[]} counts
 * @param {string} name of its screenshot
 */
async function preview(label, counts, name) {
  await press(label);
  await counted(...counts);
  const folder = process.env.FLOTILLA_SCREENSHOTS;
  if (folder) await dialog.screenshot({ path: `${folder}/confirm-${name}.png` });
  await press("Cancel", dialog);
}

job("a confirmation counts what it deletes", async () => {
  await open("client", { id: "line-display" });
  await preview("Purge queue", ["Queued messages deleted: up to 4"], "purge");
  await open("client", { id: "meter-00001" });
  await preview("Ban", ["Clients disconnected: 1", "Sessions deleted: 1"], "ban");
  await preview("Disconnect", ["Sessions deleted: 1"], "disconnect");
  await open("node", { id: "n3" });
  await preview("Drain", ["Clients disconnected"], "drain");
  await api("settings", "PATCH", { "inbox.overflow": "drop_oldest" });
  await open("settings", { q: "inbox.max_messages" });
  await press("Change", rowOf("inbox.max_messages").first());
  await counted("affects no current messages");
  await type("New value", "2", dialog);
  await counted("dropped when the next one arrives", "line-display");
  await press("Cancel", dialog);
  await api("tenants", "POST", { name: "acme" });
  for (const name of ["ann", "bob"]) await api("users?tenant=acme", "POST", { name, generate: true });
  await api("messages?tenant=acme", "POST", { topic: "door", payload: "shut", qos: 1, retain: true });
  await until(async () => (await (await fetch(scene.nodes[0].url + "/api/v1/tenants/acme")).json()).usage?.retained);
  await open("tenant", { id: "acme" });
  await preview("Remove", ["Users deleted: 2", "Retained messages deleted: about 1"], "tenant");
  await preview("Suspend", ["can no longer log in"], "suspend");
  await open("users", { tenant: "acme", q: "ann" });
  await preview("Remove", ["no longer work"], "user");
});

job("removing the last member of a shared subscription announces the loss of its queue", async () => {
  for (const filter of ["$share/night/jobs/#", "$share/billing/readings/#"]) {
    await api("sessions/archive/subscriptions", "POST", { filter, qos: 1 });
  }
  for (const topic of ["jobs/1", "jobs/2"]) await api("messages", "POST", { topic, payload: "x", qos: 1 });
  const lost = ["last member: 1 ($share/night/jobs/#)", "deleted with them: up to 2"];
  await open("client", { id: "archive" });
  await preview("Delete session", lost, "session");
  await press("Remove", card("Subscriptions").locator("tr", { hasText: "night" }));
  await counted(...lost);
  await confirm("Remove", "flotilla subscription rm archive '$share/night/jobs/#'");
  await until(async () => (await api("shares/night")).status === 404);
});

job("counts that cannot be read do not block the action", async () => {
  await page.route(/v1\/effects/, route => route.abort());
  await press("Delete session");
  await counted("The effects are unknown").finally(() => page.unrouteAll());
  await confirm("Delete session", "flotilla session rm archive");
  assert.equal((await api("sessions/archive")).status, 404);
});

job("the audit log has the changes, and only the payload reads that the operator requested", async () => {
  await open("topics", { topic: "plant/1/state" });
  await sees("running", page.getByRole("tree"));
  await inspect("topics", { audit: true });
  await open("client", { id: "line-display" });
  await press("Show messages");
  await sees("celsius", card("Session queue"));
  await inspect("queue");
  await api("sessions/" + encodeURIComponent(vanished), "DELETE");
  await follow("Audit log");
  await sees("/sessions/archive", rowOf("end-session"));
  await sees("(dry run)", rowOf("drain-node"));
  await inspect("audit", { audit: true });
  await open("audit", { class: "read" });
  await sees("topics/values");
  assert.equal(await page.locator("tbody tr", { hasNotText: "topics/values" }).count(), 1);
  await sees("sessions/line-display/inbox");
});

job("an incomplete audit log says so", async () => {
  const [entry] = (await api("audit")).items;
  const json = {
    items: [{ ...entry, result: "unknown", status: 0 }], meta: {}, missing: [{ node: "n3", reason: "it is down" }],
    expired: [{ class: "change", callers: "admin", until: entry.at }],
  };
  await page.route(/v1\/audit/, route => route.fulfill({ json }));
  try {
    await open("audit", { result: "unknown" });
    await sees("Data from 1 node is missing");
    await sees("deleted by retention");
    assert.equal(await page.locator("main .good").count(), 0);
  } finally {
    await page.unrouteAll();
  }
});

job("a dead node keeps its charts, and the timeline names it", async () => {
  await until(async () => (await api("history?span=10m&node=n3")).points.length > 0);
  process.kill(scene.nodes[2].pid, "SIGKILL");
  await open("node", { id: "n3", span: "10m" });
  await sees("Metrics from n3 are missing");
  await sees(/\d MiB/, card("Memory").locator(".legend"));
  await sees(/\d %/, card("CPU").locator(".legend"));
  await sees(/\d/, card("File descriptors").locator(".legend"));
  await inspect("node");
  await open("client", { id: vanished });
  await sees("n3", timeline.locator(".note", { hasText: "Incomplete." }));
  await inspect("incomplete");
  await open("history", { topic: "plant/#" });
  await sees("n3", page.locator(".note", { hasText: "Incomplete." }));
  await inspect("history-incomplete");
});
