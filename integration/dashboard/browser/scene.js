// What the Go test has set up, and a browser that reaches nothing beyond this machine.

import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";

export const scene = JSON.parse(process.env.SCENE);
export const patience = Number(process.env.FLOTILLA_DASHBOARD_PATIENCE_MS ?? 60000);

export const browser = await chromium.launch({
  executablePath: fileURLToPath(new URL("chromium.sh", import.meta.url)),
  env: { ...process.env, SCENE_CHROMIUM: scene.chromium },
  args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1"],
});

export const address = (view, params = {}) =>
  `${scene.nodes[0].url}/ui#${view}?${new URLSearchParams(params)}`;

/** Waits until all parts of a view have loaded. */
export const settled = page =>
  page.locator("main:has(h1):not(:has([aria-busy]))").waitFor({ state: "attached", timeout: patience });

export async function visit(page, view, params) {
  await page.goto(address(view, params));
  await page.evaluate(() => new Promise(done => setTimeout(done))); // hashchange comes first
  await settled(page);
}
