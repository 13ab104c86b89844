// Labels and tables fit, warnings appear once, and the pages show the messages and topics that they count.

import assert from "node:assert/strict";
import { after, afterEach } from "node:test";
import { api, card, dialog, job, makeKey, open, page, press, sees, signIn, until } from "./operator.js";
import { fitsAPhone } from "./phone.js";
import { browser } from "./scene.js";

after(() => browser.close());
afterEach(() => page.unrouteAll());

const nodes = ["n1", "n2", "n3"];

/** @type {(text: string) => Promise<string[]>} */
const bulletsWith = text => page.locator(".note li", { hasText: text }).allTextContents();

/** @type {(route: string, json: unknown) => Promise<unknown>} */
const mock = (route, json) => page.route(url => url.pathname === "/api/v1/" + route, r => r.fulfill({ json }));

/** @type {(selector: string) => Promise<string[]>} */
const overflowing = selector => page.locator(selector)
  .evaluateAll(all => all.filter(el => el.scrollWidth > el.clientWidth).map(el => el.textContent));

job("no menu label overflows", async () => {
  await open("shares");
  for (const width of [390, 800, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    assert.deepEqual(await overflowing("#menu a"), [], `at ${width} pixels`);
  }
});

job("the widest tables fit a small laptop", async () => {
  await page.setViewportSize({ width: 1100, height: 800 });
  for (const [view, params] of [["overview"], ["clients"], ["node", { id: "n2" }]]) {
    await open(view, params);
    assert.deepEqual(await overflowing(".wide"), [], view);
  }
});

job("Topics lists a topic that has traffic but no retained message", async () => {
  await open("topics");
  for (const level of ["readings", "power"]) await page.getByRole("tree").getByText(level).click();
  await sees("billing-1", card("Message routing"));
  await fitsAPhone("topics");
});

job("a warning of all nodes appears once and names them", async () => {
  await api("users", "POST", { name: "pump", password: "a long password" });
  await until(async () => (await api("status")).hints?.filter(hint => hint.includes("auth.chain")).length === 3);
  for (const view of ["overview", "users", "rules"]) {
    await open(view);
    await sees(/Node n1 has no auth.chain.* The same applies to nodes n2 and n3\./);
    assert.equal(await page.getByText("has no auth.chain").count(), 1, view);
  }
});

job("a list that has entries still says what it omits", async () => {
  await open("users");
  await sees("pump");
  await sees("Users from files, tokens and HTTP services are not listed.");
});

job("alarms are merged without losing a detail", async () => {
  const items = nodes.map(node =>
    ({ node, name: "disk_low", detail: `${node === "n2" ? 7 : 12} MiB are free`, since: new Date() }));
  const reasons = [
    ...items.map(a => `node ${a.node}: alarm ${a.name}: ${a.detail}`), "node n3: alarm memory_high: 9 GiB are used",
    "group 1 has 2 of 3 replicas", "group 2 has 1 of 3 replicas", "group 3 has 2 of 3 replicas",
  ];
  await mock("status", { ...await api("status"), healthy: false, reasons });
  await mock("alarms", { items });
  await open("overview");
  await sees(/^Alarm disk_low on nodes n1, n2 and n3: [^.]*\.Free up disk space/);
  await sees("Node n3: alarm memory_high: 9 GiB are used.");
  await sees("Group 1 has 2 of 3 replicas. The same applies to group 3. Group 2 has 1 of 3 replicas.");
  assert.deepEqual(await card("Alarms").locator("td:nth-child(2), td:nth-child(3)").allTextContents(),
    ["n1, n3", "12 MiB are free.", "n2", "7 MiB are free."]);
  await fitsAPhone("alarms");
});

job("a reason not to stop a node appears once", async () => {
  const reasons = Array.from({ length: 17 }, (_, i) => `group ${i} has no reachable leader`);
  await mock("nodes/n2/safe-to-stop", { safe: false, reasons });
  await open("node", { id: "n2" });
  assert.deepEqual(await bulletsWith("leader"), ["Group 0 has no reachable leader. The same applies to 16 more groups."]);
});

job("a reason for missing records appears once", async () => {
  await mock("history/messages", {
    ...await api("history/messages?topic=a"),
    missing_nodes: nodes.map(node => ({ node, reason: "the node is down" })),
    gaps: nodes.map(node => ({ node, records: "all", reason: "the disk was full", from: new Date(), to: new Date() })),
  });
  await open("history", { topic: "a" });
  assert.deepEqual(await bulletsWith("is down"), ["n1, n2, n3: The node is down."]);
  assert.match((await bulletsWith("was full"))[0], /on n1 from .*, on n2 from .*, on n3 from /);
});

job("a viewer sees live topics, and learns who can read dead letters", async () => {
  const q = "?tenant=acme";
  await api("tenants", "POST", { name: "acme" });
  await api("shares" + q, "POST", { name: "work", filter: "jobs/#", dead_letter_expired: true });
  await api("messages" + q, "POST", [
    { topic: "jobs/1", payload: "too late", qos: 1, properties: { expiry_s: 1 } },
    { topic: "jobs/2", payload: "still waiting", qos: 1 },
  ]);
  await until(async () => (await api("shares/work" + q)).declared.dead_letters === 1);
  await makeKey("admin", "admin");
  await signIn(await makeKey("viewer", "viewer"));
  await open("share", { id: "work", tenant: "acme" });
  await sees("needs the operator role");
  await open("topics");
  await sees("readings", page.getByRole("tree"));
});

job("a tenant's operator reads its queue, retries a dead letter, and sees no other tenant's topics", async () => {
  await signIn(await makeKey("acme", "operator", ["tenant:acme"]));
  await open("share", { id: "work" });
  await press("Show queued messages");
  await sees("still waiting", card("Queued messages"));
  await press("Show dead letters");
  await sees("too late", card("Dead letters"));
  await fitsAPhone("queue");
  await press("Retry");
  await press("Retry", dialog);
  await sees("Dead letter retried.");
  await open("topics");
  await sees(/^live$/);
  assert.equal(await page.getByRole("tree").getByText("readings").count(), 0);
});
