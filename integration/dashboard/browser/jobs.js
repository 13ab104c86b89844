// The jobs share one cluster and one tab. Those that close the API or end a node come last.

import assert from "node:assert/strict";
import { after } from "node:test";
import axe from "axe-core";
import {
  api, card, confirm, counted, dialog, follow, gone, job, keys, makeKey, open, page, paste, press, rowOf,
  sees, signIn, type, until,
} from "./operator.js";
import { browser, scene } from "./scene.js";

after(() => browser.close());

const menuViews = () => page.locator("#menu a").evaluateAll(links => links.map(a => [a.hash.slice(1)]));

job("find a client among all, and disconnect it", async () => {
  const id = "meter-" + String(scene.meters - 2).padStart(5, "0");
  await open("clients");
  await follow("Next page");
  await sees("meter-00150"); // the 51st of n1
  await type("Search", id.slice(2).toUpperCase());
  await follow(id);
  await press("Disconnect");
  await page.keyboard.press("Enter"); // the focus is on Cancel
  await dialog.waitFor({ state: "detached" });
  assert.equal((await api("clients/" + id)).client_id, id);
  await page.keyboard.press("Enter"); // and back on Disconnect
  await confirm("Disconnect", "flotilla client kick " + id);
  await gone("clients/" + id);
});

job("see why a message did not arrive", async () => {
  await open("client", { id: "line-display" });
  await press("Show messages");
  await sees('{"celsius": 24.5}', card("Session queue"));
  await type("Topic of the message", "plant/1/state");
  await sees("None of its subscriptions matches");
  await type("Topic of the message", "plant/1/temperature");
  await sees("Its in-flight window is full");
  await open("client", { id: "archive", topic: "plant/1/state" });
  await sees("The client is offline. QoS 1 and 2 messages are queued");
});

job("end a session", async () => {
  await open("sessions", { q: "archive" });
  await follow("archive");
  await press("Delete session");
  await counted("Subscriptions ended: 1", "Queued messages deleted: 8");
  await confirm("Delete session", "flotilla session rm archive");
  await gone("sessions/archive");
  // A scrape makes the shard's leader count the drops now. The job that reads the last hour wants them.
  for (const { url } of scene.nodes) await (await fetch(url + "/metrics")).text();
});

job("publish and receive", async () => {
  await open("try");
  await until(() => page.getByLabel("WebSocket URL").inputValue());
  await press("Connect");
  await card("Subscribe").getByLabel("QoS").selectOption("2");
  await type("Filter", "odd/#");
  await press("Subscribe");
  await sees("1, retained", card("Received"));
  await type("Topic", "odd/hello");
  for (const qos of ["0", "1", "2"]) {
    await card("Publish").getByLabel("QoS").selectOption(qos);
    await type("Payload", "grüße " + qos);
    await press("Publish");
    await sees(qos === "0" ? "Sent." : "Acknowledged after");
    assert.equal(await rowOf("grüße " + qos).locator("td").last().textContent(), qos);
  }
  await type("Topic", "$SYS/mine");
  await press("Publish");
  await sees("The broker returned", card("Publish"));
});

job("hostile client ids, topics and payloads stay text", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  const views = [
    ["try"], ["clients", { q: "odd" }], ["retained"], ["events", { node: "n2" }],
    ...scene.hostile.flatMap(id => [["topics", { topic: "odd/" + id }], ["client", { id }]]),
  ];
  for (const [view, params] of views) {
    await open(view, params);
    if (["topics", "client"].includes(view)) {
      await press(view === "topics" ? "Show payload" : "Show messages");
      await sees("As read at");
    }
    const text = await page.textContent("main");
    assert.match(text, /odd<img src=x onerror=|oddWWW|-odd \\u202e/, view);
    assert.doesNotMatch(text, /\u202e/, view);
    assert.equal(await page.locator("main img").count(), 0, view);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, view);
  }
  await page.setViewportSize({ width: 1280, height: 800 });
  await press("Disconnect");
  await paste();
  await gone("clients/" + encodeURIComponent(scene.hostile.at(-1)));
});

job("a command leaves out a name that shells read differently", async () => {
  const ids = ["a\\", "a'b", 'a"b', "a\u2019b", "a\u201cb", "a\nb", "a\u202eb"];
  const lines = await page.evaluate(async ids => {
    const { command } = await import("/ui/format.js");
    return ids.map(id => command("client kick", [id]));
  }, ids);
  assert.deepEqual(lines, ids.map(() => "flotilla client kick '<fill in>'"));
});

job("drop a queue that has outlived its members", async () => {
  await open("share", { id: "kept" });
  await sees("round_robin");
  await sees("60 min");
  await press("Delete queue");
  await counted("Shared subscriptions deleted: 1");
  await confirm("Delete queue", "flotilla queue rm kept --filter 'orders/#'");
  await gone("shares/kept");
});

job("open the tree of topics, and delete a retained message", async () => {
  await open("topics");
  for (const level of ["plant", "3"]) await page.getByRole("tree").getByText(level, { exact: true }).click();
  await page.getByRole("tree").getByText("temperature").click();
  await press("Show payload");
  await sees('{"celsius": 23.5}');
  await sees("line-display");
  await press("Delete");
  await confirm("Delete", "flotilla retained rm plant/3/temperature");
  await gone("retained/plant%2F3%2Ftemperature");
  await sees("deleted", page.getByRole("tree"));
});

job("change a setting, and find that among the past events", async () => {
  await open("settings", { q: "inbox.max_messages" });
  await press("Change", rowOf(/^inbox/));
  await type("New value", "plenty");
  await press("Change", dialog);
  await sees("plenty", dialog.getByRole("alert"));
  await type("New value", "5000");
  await confirm("Change", "flotilla settings set inbox.max_messages 5000");
  await open("events", { type: "settings" });
  assert.equal(await rowOf("to 5000").count(), 1); // although three nodes tell of it
  await follow("inbox.max_messages", rowOf("to 5000"));
  await sees(/^5000$/, rowOf("inbox.max_messages"));
});

job("add a user, and a rule that keeps a message from a client", async () => {
  await open("users");
  await press("Add a user");
  await type("Name", "pump-1", dialog);
  await confirm("Add a user", "flotilla user add pump-1 --generate");
  assert.match(await dialog.locator("code").textContent(), /^\S{16,}$/);
  await press("Close");
  await press("Change");
  await dialog.getByLabel("State").selectOption("disabled");
  await confirm("Change", "flotilla user set pump-1 --disable");
  await sees("disabled", rowOf("pump-1"));
  await open("rules");
  await press("Add a rule");
  await dialog.getByLabel("Effect").selectOption("deny subscribe");
  await dialog.getByLabel("Default action").selectOption("allow");
  await type("Topic filters", "plant/2/#");
  await confirm("Add a rule",
    `flotilla acl add '{"deny":"subscribe","topics":["plant/2/#"]}' --default allow`);
  await open("client", { id: "line-display", topic: "plant/2/temperature" });
  await sees("The ACL does not allow the client to receive");
});

job("ban a client, and lift the ban", async () => {
  await open("client", { id: "meter-00001" });
  await press("Ban");
  await type("Duration in hours", "2");
  await confirm("Ban", "flotilla ban add client:meter-00001 --ttl 2h");
  await gone("clients/meter-00001");
  await open("bans");
  await press("Remove");
  await confirm("Remove", "flotilla ban rm client:meter-00001");
  await sees("No active bans.");
});

job("add a tenant with a quota, and work within it", async () => {
  await open("tenants");
  await press("Add a tenant");
  await type("Name", "acme", dialog);
  await confirm("Add a tenant", "flotilla tenant add acme");
  await follow("acme");
  await press("Change", rowOf("Subscriptions"));
  await type("Subscriptions", "70", dialog);
  await confirm("Change", "flotilla tenant set acme quota.subscriptions=70");
  await sees("70", rowOf("Subscriptions"));
  await api("messages?tenant=acme", "POST", { topic: "depot/door", payload: "shut", qos: 1, retain: true });
  await open("topics");
  await page.getByLabel("Tenant").selectOption("acme");
  await sees("depot");
  await follow("Users");
  await press("Add a user");
  await type("Name", "crane-1", dialog);
  await confirm("Add a user", "flotilla user add crane-1 --generate --tenant acme");
  assert.deepEqual((await api("users?tenant=acme")).items.map(u => u.name), ["crane-1"]);
});

job("read the last hour of all nodes", async () => {
  await until(async () => (await api("history")).points.at(-1)?.clients > scene.meters);
  await until(async () => (await api("history")).dropped.session_ended);
  await open("overview");
  await sees("Tolerates 1 node failure.");
  await sees("8 dropped", rowOf("session_ended"));
  const clients = Number((await card("Clients").locator("b").textContent()).replace(",", ""));
  assert.ok(clients > scene.meters && clients < scene.meters + 10, `${clients} clients`);
  assert.ok(await card("Acknowledgement latency").locator("path.line").count() >= 2);
});

job("headings, labels and contrast pass axe", async () => {
  await page.evaluate(axe.source);
  for (const [colorScheme, view, params] of [
    ["light", "overview"], ["dark", "client", { id: "line-display" }], ["light", "try"],
    ["light", "queue", { id: "billing" }], ["dark", "drops"],
  ]) {
    await page.emulateMedia({ colorScheme });
    await open(view, params);
    const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"] }));
    assert.deepEqual(violations.map(v => `${view}: ${v.help}: ${v.nodes[0].html}`), []);
  }
});

job("follow a drain to its end", async () => {
  await open("node", { id: "n3" });
  await press("Drain");
  await type("Clients per second", "5000");
  await confirm("Drain", "flotilla node drain n3 --rate 5000 --wait");
  await sees(/^done$/, card("Operations"));
  await sees(/^drained$/, page.locator("main header"));
  assert.equal((await api("nodes/n3")).clients, 0);
  await press("Undrain");
  await confirm("Undrain", "flotilla node undrain n3");
  await until(async () => (await api("status")).healthy);
});

job("spread the clients after a dry run", async () => {
  await open("nodes");
  await press("Spread clients");
  await counted("Clients disconnected: about");
  await confirm("Spread clients", "flotilla client rebalance --wait");
  await sees(/client_rebalance/, card("Operations"));
  const started = async () => (await api("operations")).items.find(op => op.kind === "client_rebalance");
  await api(`operations/${(await started()).id}`, "DELETE"); // no load balancer would spread these clients
  await until(async () => (await started()).state !== "running");
});

job("split a shard after a look at the plan", async () => {
  await open("nodes");
  await press("Split", rowOf("shard 3"));
  await sees("1280–1535", dialog);
  await confirm("Split", "flotilla group split 3 --wait");
  await sees("1280–1535", rowOf("shard 9").filter({ hasText: "tolerates" }));
  await until(async () => (await api("operations")).items.some(op => op.kind === "split" && op.state === "done"));
});

job("a viewer finds no button", async () => {
  await makeKey("admin", "admin");
  await page.reload();
  await type("API key", "a wrong one");
  await press("Sign in");
  await sees("The key is invalid");
  await signIn(await makeKey("viewer", "viewer"));
  const menu = await menuViews();
  assert.ok(menu.length > 10);
  assert.doesNotMatch(String(menu), /audit/);
  for (const [view, params] of [
    ...menu, ["node", { id: "n2" }], ["client", { id: "line-display" }],
    ["topics", { topic: "plant/1/state" }], ["share", { id: "billing" }], ["tenant", { id: "acme" }],
  ]) {
    await open(view, params);
    assert.deepEqual(await page.locator("button, .payload, .note[role=alert]").allTextContents(), [], view);
  }
});

job("a tenant's key sees its tenant, and nothing else", async () => {
  await signIn(await makeKey("depot", "admin", ["tenant:acme"]));
  assert.equal(await page.locator("button").count(), 0); // on the page of its own quotas
  let seen = "";
  const searches = [["clients", { q: "e" }], ["users", { q: "1" }], ["history", { topic: "#" }]];
  for (const [view, params] of [...await menuViews(), ...searches]) {
    await open(view, params);
    assert.deepEqual(await page.locator(".note[role=alert]").allTextContents(), [], view);
    seen += await page.textContent("main");
  }
  assert.match(seen, /depot\/door.*user\.changed.*crane-1/s);
  assert.doesNotMatch(seen, /meter-|plant|pump-1|billing|node\.|raft\./);
});

job("a forced sign-out ends the client of the page", async () => {
  await open("try");
  await signIn(keys.admin);
  await until(() => page.getByLabel("WebSocket URL").inputValue());
  await type("Client ID", "left-behind");
  await type("User", "visitor");
  await type("Password", "a long password");
  await api("users", "POST", { name: "visitor", password: "a long password" });
  await press("Connect");
  await sees(/^connected$/);
  await page.evaluate(() => sessionStorage.clear()); // the next beat is refused
  await page.evaluate(() => document.onvisibilitychange());
  await type("API key", keys.admin);
  await gone("clients/left-behind");
  await press("Sign in");
  assert.equal(await page.getByLabel("Password").inputValue(), "");
});

job("the key does not go to an address of another cluster", async () => {
  await sees("healthy", page.locator("#health"));
  const asked = [];
  await page.route("**", route => {
    const request = route.request();
    if (request.url().startsWith(scene.nodes[0].url + "/")) return route.abort();
    asked.push(request.headers().authorization ?? "no key");
    return route.fulfill({ body: "0".repeat(64), headers: { "Access-Control-Allow-Origin": "*" } });
  });
  await page.evaluate(() => document.onvisibilitychange()); // a beat now
  await sees("No node responds.").finally(() => page.unrouteAll());
  assert.deepEqual([...new Set(asked)], ["no key"]);
});

job("the page's node dies, and the page goes on through another", async () => {
  await open("overview");
  await signIn(keys.admin);
  await sees("served by n1");
  await sees("healthy", page.locator("#health")); // the page knows the other nodes
  process.kill(scene.nodes[0].pid, "SIGKILL");
  await sees(/served by n[23]/, page.locator("#caller"));
  await sees("Node n1 does not respond.", page.locator("main"));
  await sees("No fault tolerance left.");
  await sees("Metrics from n1 are missing");
  await until(async () => (await api("nodes/n1")).state === "down");
  await follow("Nodes");
  await press("Create join token");
  await confirm("Create join token", "flotilla cluster token create --ttl 1h --uses 1");
  assert.equal((await api("join-tokens")).items.length, 1);
});

job("a guard refuses a removal that would cost the majority", async () => {
  await open("node", { id: "n2" });
  await press("Remove");
  await sees(/majority|quorum/, dialog.getByRole("alert"));
  assert.ok(await dialog.getByRole("button", { name: "Remove" }).isDisabled());
});
