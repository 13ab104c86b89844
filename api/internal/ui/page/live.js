// Parts of a page that load their content, and load it again while they are shown.

import { h, update } from "./dom.js";
import { problem } from "./parts.js";

/** Milliseconds between two beats. All parts load on the same beat, so they share their requests. */
export const beat = 3000;
const parts = new Set();
let beats = 0;

/** An element with the content that load returns, loaded again every so many beats. */
export function live(load, every = 1) {
  const trouble = h("div"), content = h("div.stack", h("p.soft", "Loading…"));
  const part = { el: h("div.stack", { "aria-busy": "true" }, trouble, content), every };
  let newest = 0, loaded = false;
  part.load = async () => {
    const turn = ++newest;
    let result, err;
    part.busy = true;
    try {
      result = await load();
    } catch (caught) {
      err = caught;
    }
    if (turn !== newest) return;
    // While a node or a majority is away, the old content is worth more than none.
    const passing = err?.status === 0 || err?.status >= 500, kept = passing && loaded;
    if (!kept) update(content, result);
    content.classList.toggle("stale", kept);
    update(trouble, err && !(kept && err.status === 0) && problem(err));
    part.el.removeAttribute("aria-busy");
    [part.busy, part.retry, loaded] = [false, passing, kept || !err];
  };
  parts.add(part);
  part.load();
  return part.el;
}

function shown() {
  for (const part of parts) if (!part.el.isConnected) parts.delete(part);
  return parts;
}

export function loadDue() {
  beats++;
  for (const part of shown()) if (!part.busy && (part.retry || beats % part.every === 0)) part.load();
}

export const loadAll = () => shown().forEach(part => part.load());
