// The provider is stopped, and the page's node has restarted since.

import { after } from "node:test";
import { job, keys, makeKey, page, press, sees, signIn } from "./operator.js";
import { browser, scene } from "./scene.js";

after(() => browser.close());
keys.admin = scene.key;

job("the node still offers single sign-on, and an API key works", async () => {
  await page.goto(scene.nodes[0].url + "/ui");
  await Promise.all([page.waitForEvent("requestfailed"), press("Sign in with SSO")]);
  await page.goto(scene.nodes[0].url + "/ui");
  await signIn(await makeKey("emergency", "admin"));
  await sees("emergency (admin)");
});
