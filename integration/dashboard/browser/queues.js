// Dead letters, from the first notice to their retry, and the lag of a stream's readers.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { after } from "node:test";
import {
  api, card, confirm, dialog, follow, job, makeKey, open, page, paste, press, rowOf, sees, signIn, until,
} from "./operator.js";
import { fitsAPhone } from "./phone.js";
import { browser, scene } from "./scene.js";

after(() => browser.close());

// A name with % travels in the query instead of the path.
const tenant = "acme", q = "?tenant=" + tenant, id = "mail%", filter = "jobs/#";
const queuePath = `shares/${encodeURIComponent(id)}${q}`;
const deadLetters = async () => (await api(queuePath)).declared.dead_letters;
await api("tenants", "POST", { name: tenant });

/** @param {string[]} args of a command that must succeed */
function flotilla(...args) {
  const result = spawnSync(scene.binary, [...args, "-e", scene.nodes[2].url], { encoding: "utf8" });
  assert.equal(result.status, 0, result.stderr);
  return result;
}

/** @type {(label: string) => Promise<string>} */
const fact = label => page.locator(`dt:text-is("${label}") + dd`).textContent();

/** @param {number} length how many jobs expire in the queue, which has no dead letters yet */
async function expire(length) {
  await api(queuePath, "PATCH", { dead_letter_expired: true });
  await api("messages" + q, "POST", Array.from({ length }, (_, i) =>
    ({ topic: `jobs/${i}`, payload: `<b>job ${i}</b>`, qos: 1, properties: { expiry_s: 1 } })));
  await until(async () => await deadLetters() === length);
  await api(queuePath, "PATCH", { dead_letter_expired: false }); // a retried job expires again
}

job("notice dead letters in the status, the list and the events", async () => {
  await api("shares" + q, "POST", {
    name: id, filter, partitions: 4, prefetch: 8, retry_delay_s: 5, dead_letter_rejected: true, refuse_qos0: true,
  });
  const before = flotilla("share", "ls", "--tenant", tenant);
  await expire(23);
  const now = flotilla("share", "ls", "--tenant", tenant);
  assert.deepEqual([before.stderr, before.stdout], ["", now.stdout]);
  assert.match(now.stderr, /warning: .*23 in queue "mail%"/);
  assert.equal(flotilla("share", "ls", "--tenant", tenant, "-o", "json").stderr, "");

  await until(async () => (await api("status")).dead_letters?.total === 23);
  assert.match(flotilla("status").stdout, /hint: .*23 in queue "mail%" of tenant acme/);
  flotilla("cluster", "health", "--wait", "60s");

  await open("events", { tenant });
  await page.getByLabel("Category").selectOption("Dead letters");
  await rowOf("tenant.changed").waitFor({ state: "detached" });
  await sees("queue.dead_letters");
  await fitsAPhone("dead-letter-events");
  await follow("queues", rowOf("queue.dead_letters"));
  await page.getByRole("link", { name: id }).waitFor();
  assert.deepEqual((await api("events/recent?type=queue&tenant=default")).events, []);
});

job("retry one dead letter, and then all", async () => {
  await open("overview");
  await sees("The cluster is healthy");
  await fitsAPhone("overview-dead-letters");
  await follow(id, card("Queues with dead letters"));
  assert.deepEqual(await Promise.all(["Prefetch", "Retry delay", "Rejected", "Sent with QoS 0", "Awaiting a retry"].map(fact)),
    ["8", "5s", "0", "0", "0"]);
  const rows = card("Dead letters").locator("tbody tr");
  await press("Show dead letters");
  await press("Next page");
  await until(async () => await rows.count() === 3);
  await sees("<b>job ", rows);
  await sees("Since ", rows);
  await fitsAPhone("dead-letters");

  await press("Retry", rows.first());
  await press("Retry", dialog);
  await until(async () => await rows.count() === 2);
  await press("Retry", rows.first());
  await paste();
  await press("Retry", rows.first());
  await press("Retry", dialog);
  await sees("not found", dialog);
  await press("Cancel", dialog);

  await press("Retry all");
  await sees("Retry all dead letters", dialog);
  await page.route(/\/retry\?/, route => route.fulfill({ json: { messages: 4, more: true } }), { times: 1 });
  await press("Retry all", dialog);
  await sees("Retried 4 dead letters, and then", dialog);
  await confirm("Retry all", "flotilla queue retry 'mail%' --filter 'jobs/#' --tenant acme");
  assert.equal(await deadLetters(), 0);
  await card("Dead letters").waitFor({ state: "hidden" });
  await until(async () => !(await api("status")).dead_letters);
});

job("see the lag of a reader and of a consumer group", async () => {
  await api("messages", "POST", Array.from({ length: 7 }, (_, i) => ({ topic: `orders/${i}`, qos: 1 })));
  flotilla("share", "create", "invoices", "--stream", "orders", "--from", "earliest");
  await open("stream", { id: "orders" });
  for (const reader of ["order-archive", "invoices"]) await sees(/^7$/, rowOf(reader));
  await fitsAPhone("readers");
  await follow("invoices");
  await until(async () => await fact("Lag in messages") === "7");
  await fitsAPhone("group");

  const json = { ...await api("streams/orders"), reader_count: 120, readers_unknown: ["shard 3"] };
  Object.assign(json.readers[0], { retention_used: 0.8, at_risk: true });
  Object.assign(json.readers[1], { lag: null, lag_s: null, missed: null, retention_used: null });
  await page.route(/v1\/streams\/orders$/, route => route.fulfill({ json }));
  await follow("orders");
  for (const text of ["80 %", "far behind", "shard 3", "Of 120 readers"]) await sees(text, card("Readers"));
  assert.equal(await rowOf(json.readers[1].name).getByText("unknown").count(), 4);
  await fitsAPhone("readers-at-risk");
  await open("shares");
  await sees(/^7$/, rowOf("invoices").locator("td").nth(3));
  await fitsAPhone("shares");
});

job("an operator can purge dead letters, and a viewer can neither read nor retry them", async () => {
  flotilla("share", "purge", id, "--tenant", tenant, "--yes");
  await expire(2);
  await open("queue", { tenant, id });
  await press("Purge dead letters");
  await sees("Dead letters deleted: 2", dialog);
  await confirm("Purge dead letters", "flotilla queue purge 'mail%' --filter 'jobs/#' --dead --tenant acme");
  await expire(1);
  await makeKey("admin", "admin");
  await signIn(await makeKey("viewer", "viewer"));
  await open("share", { tenant, id });
  await sees("This queue has dead letters");
  assert.equal(await page.locator("main").getByRole("button").count(), 0);
  await signIn(await makeKey("operator", "operator"));
  await press("Show dead letters");
  await press("Retry");
  await press("Retry", dialog);
  await sees("Dead letter retried.");
});
