// The dashboard behind nginx, below a path, with names that nginx would normalize in a path.

import assert from "node:assert/strict";
import { after } from "node:test";
import { confirm, job, open, page, press, sees, signIn } from "./operator.js";
import { browser, scene } from "./scene.js";

after(() => browser.close());

job("the redirects stay below the path, and the page asks for a key", async () => {
  for (const path of ["/", "/ui/"]) {
    await page.goto(scene.nodes[0].url + path);
    assert.equal(page.url(), scene.nodes[0].url + "/ui");
  }
  await signIn(scene.key);
});

job("open a topic with slashes", async () => {
  await open("topics", { topic: "/plant//7/temp" });
  await sees("This topic has subscribers.");
  await press("Show payload");
  await sees("21.5 degrees");
});

job("explain a topic to a client with slashes in its id, and disconnect the client", async () => {
  await open("client", { id: "site//7/../pump", topic: "/plant//7/temp" });
  await sees("/plant//7/#");
  assert.doesNotMatch(await page.innerText("main"), /unknown path/i);
  await press("Disconnect");
  await confirm("Disconnect", "flotilla client kick site//7/../pump");
});

job("the MQTT client suggests a URL that the browser can reach", async () => {
  const cases = [
    ["127.0.0.1:1883", false, "http://127.0.0.1:8080", "ws://127.0.0.1:1883/mqtt"],
    ["127.0.0.1:1883", false, "http://example.net:81", "ws://example.net:81/mqtt"],
    ["127.0.0.1:1883", false, "https://example.net", "wss://example.net/mqtt"],
    ["10.0.0.1:1883", false, "http://example.net", "ws://10.0.0.1:1883/mqtt"],
    ["10.0.0.1:1883", false, "https://example.net", "wss://example.net/mqtt"],
    ["10.0.0.1:8883", true, "https://example.net", "wss://example.net:8883/mqtt"],
  ];
  const urls = await page.evaluate(async ([root, cases]) => {
    const { listenerURL } = await import(root + "/ui/tryout.js");
    return cases.map(([addr, tls, at]) => listenerURL({ addr, tls, websocket: "/mqtt" }, new URL(at)));
  }, [scene.nodes[0].url, cases]);
  assert.deepEqual(urls, cases.map(c => c[3]));
});

job("the page explains a 401 from the proxy itself", async () => {
  await page.route("**/api/v1/**", route => route.fulfill({ status: 401, body: "<h1>Denied</h1>" }));
  await page.reload();
  await sees("A reverse proxy rejected the request").finally(() => page.unrouteAll());
});
