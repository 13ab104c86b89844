// Overview, client, node, queue and topics: light and dark, wide and narrow. The manual has those named dashboard*.png.

import { browser, patience, visit } from "./scene.js";

const views = {
  overview: { span: "10m" },
  client: { id: "line-display", topic: "plant/1/temperature" },
  node: { id: "n2", span: "10m" },
  queue: { id: "billing", span: "10m" },
  topics: { topic: "hall/press-1/status" },
};
const manual = {
  "overview-light-1280": "dashboard", "client-dark-1280": "dashboard-client", "topics-light-1280": "dashboard-topics",
};
const folder = process.env.FLOTILLA_SCREENSHOTS;

for (const colorScheme of ["light", "dark"]) {
  for (const width of [1280, 390]) {
    const page = await browser.newPage({ colorScheme, viewport: { width, height: 800 } });
    for (const [view, params] of Object.entries(views)) {
      const name = `${view}-${colorScheme}-${width}`;
      await visit(page, view, params);
      if (view === "topics") {
        for (const level of [/^press-2/, /^lamp/, /^plant/, /^1/]) {
          await page.getByRole("treeitem").filter({ hasText: level }).click();
        }
        await page.getByText(/^[6-9]\d messages since/).waitFor({ timeout: patience });
      }
      await page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });
      const clip = { x: 0, y: 0, width, height: view === "topics" ? 920 : 800 }; // with the whole plot
      if (manual[name]) await page.screenshot({ path: `${folder}/${manual[name]}.png`, fullPage: true, clip });
    }
    await page.close();
  }
}
await browser.close();
