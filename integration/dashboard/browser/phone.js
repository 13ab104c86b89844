// Checks that a page needs no horizontal scrolling.

import assert from "node:assert/strict";
import { page } from "./operator.js";

/** @param {string} name of the screenshots, which FLOTILLA_SCREENSHOTS turns on */
export async function fitsAPhone(name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    const folder = process.env.FLOTILLA_SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${name}-${width}.png`, fullPage: true });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
  }
}
