// The topic explorer, as an operator, a viewer and a tenant use it. Presses publish to n3, and n1 serves the page.

import assert from "node:assert/strict";
import { after } from "node:test";
import { api, card, follow, job, makeKey, open, page, sees, signIn, type, until } from "./operator.js";
import { fitsAPhone } from "./phone.js";
import { browser, scene, settled } from "./scene.js";

after(() => browser.close());

const tree = page.getByRole("tree"), value = page.getByRole("region", { name: "Value" });
const item = name => page.getByRole("treeitem").filter({ has: page.getByText(name, { exact: true }) }).first();
const publish = (messages, query = "") => api("messages" + query, "POST", messages);
const reads = async () => (await api("audit?class=read")).items.map(e => `${e.action} ${e.subject ?? ""}`);

job("an operator sees live and retained values, and plots a number", async () => {
  await open("topics");
  for (const name of ["plant", "1", "hall", "press-1", "status"]) await item(name).click();
  await sees('{"celsius": 21.5}', item("temperature"));
  await sees('"serial": 9007199254740993,', value);
  await sees("press-gateway", value);
  await page.getByLabel("Number to plot").selectOption("motor.tilt");
  await sees(/^-[123]/, page.locator(".plotted .legend b"));
  assert.match(page.url(), /plot=motor.tilt/);
  await card("Recent values").locator("tbody tr").nth(9).waitFor();
  await sees("This topic has no subscribers.", card("Message routing"));
  await fitsAPhone("explorer-operator");
  assert.deepEqual(await reads(), ["watch-topic-values started"]);
});

job("binary, long and marked-up payloads are described, and stay text", async () => {
  await publish([
    { topic: "odd/binary", payload_base64: "/wAQ" }, { topic: "odd/long", payload: "ü".repeat(20000) },
    { topic: "odd/html", payload: '<a href="x"><img src=x></a>' },
  ]);
  await item("odd").click();
  for (const [name, text] of [["binary", "ff 00 10"], ["long", "first 16 KiB of 39.1 KiB"], ["html", "<img src=x>"]]) {
    await item(name).click();
    await sees(text, value);
  }
  assert.equal(await page.locator("main img, .payload *").count(), 0);
  await tree.press("ArrowUp");
  await tree.press("Enter");
  await sees("The payload is binary", value);
});

job("a search finds live topics, and retained ones that are not loaded", async () => {
  const large = "x".repeat(500000); // together more than a stream lists
  for (let i = 0; i < 18; i++) await publish({ topic: "archive/" + i, payload: large, qos: 1, retain: true });
  await open("retained");
  await type("Search", "rgb");
  await until(async () => String(await page.locator("td a").allInnerTexts()) === "hall/lamp/RGB");
  await until(async () => (await reads()).some(entry => entry.includes("closed by the caller")));
  await follow("Topics");
  await sees("Only some retained topics are loaded");
  await publish({ topic: "desk/rgb-strip", payload: "off" });
  await type("Search", "rGb");
  await item("rgb-strip").waitFor();
  await item("RGB").click();
  await sees('"g": 180', value);
  assert.equal(await item("plant").count(), 0);
  await fitsAPhone("explorer-search");
  await type("Search", "");
  for (const name of ["plant", "4", "state"]) await item(name).click();
  await sees("running", value);
  await api("retained?filter=archive/%23", "DELETE");
});

job("a flood is sampled, and the last values are right", async () => {
  await open("topics", { topic: "flood/quiet", filter: "flood/#" });
  await sees(/^live$/);
  const messages = Array.from({ length: 999 }, (_, i) => ({ topic: "flood/noisy", payload: String(i) }));
  await until(async () => {
    await publish([...messages.slice(0, 900), { topic: "flood/quiet", payload: "once" }, ...messages.slice(900)]);
    return page.getByText("live, sampled").isVisible();
  });
  await sees("once", value);
  await sees("998", item("noisy"));
  assert.equal(await item("hall").count(), 0);
});

job("the tree stays within its bounds", async () => {
  const got = await page.evaluate(async () => {
    const { Tree, maxLevels } = await import("/ui/topictree.js");
    const tree = new Tree(), payload = "x".repeat(1000), add = topic => tree.add({ topic, at: "", payload }, { read: true });
    tree.selected = "wanted";
    for (let i = 0; i < maxLevels + 9; i++) add("t" + i);
    add("wanted");
    return [tree.full, tree.levels.size - maxLevels, ...["t0", "wanted"].map(t => tree.levels.get(t).last.text.length)];
  });
  assert.deepEqual(got, [true, 1, 100, 1000]);
});

job("the last value and the retained mark survive reordering and a gap", async () => {
  const got = await page.evaluate(async () => {
    const { Tree } = await import("/ui/topictree.js");
    const tree = new Tree(), add = (topic, micros, payload, retain, stored) => tree.add(
      { topic, at: `2027-01-01T00:00:00.000${micros}Z`, payload, payload_bytes: payload.length, retain }, { read: true, stored });
    add("fast", 192, "second");
    add("fast", 171, "first", true);
    add("door", 100, "open", true);
    tree.stream++;
    add("door", 900, "shut", true, true);
    return ["fast", "door"].map(t => tree.levels.get(t)).map(l => [l.last.text, l.retained > 0]);
  });
  assert.deepEqual(got, [["second", true], ["shut", true]]);
});

job("a tenant sees only its topics, and a viewer no payloads", async () => {
  await api("tenants", "POST", { name: "acme" });
  await until(async () => !(await publish({ topic: "depot", payload: "shut", qos: 1, retain: true }, "?tenant=acme")).status);
  await makeKey("admin", "admin");
  await open("topics");
  await signIn(await makeKey("acme", "operator", ["tenant:acme"]));
  await sees("shut", item("depot"));
  await publish({ topic: "theirs", payload: "x", qos: 1 });
  await publish({ topic: "depot", payload: "open", qos: 1 }, "?tenant=acme");
  await sees("open", item("depot"));
  assert.equal(await page.getByRole("treeitem").count(), 1);

  await signIn(await makeKey("viewer", "viewer"));
  await open("topics", { topic: "hall/press-2/status" });
  await sees("Reading payloads needs the operator role.", value);
  await sees(/\d+ B.*\/s/, item("status"));
  await settled(page);
  assert.equal(await page.locator(".payload").count(), 0);
  await fitsAPhone("explorer-viewer");
});

job("the stream goes on with renewed credentials", async () => {
  await page.evaluate(key => sessionStorage.setItem("flotilla-key", key), await makeKey("renewed", "viewer"));
  await api("apikeys/viewer", "DELETE");
  await sees("The view was interrupted");
  await sees(/^live$/);
});

job("the view moves to another node, and names the one that is missing", async () => {
  process.kill(scene.nodes[0].pid, "SIGKILL");
  await sees("Messages published on node n1 are missing");
  await until(async () => {
    await publish({ topic: "hall/door", payload: "open" });
    return item("door").isVisible();
  });
  await fitsAPhone("explorer-missing");
});
