// Keeps a tree current with the stream of a topic watch, and says what the stream has left out.

import { may, openStream } from "./api.js";
import { h } from "./dom.js";
import { clock, count, number } from "./format.js";
import { badge, name, note, problem, soft } from "./parts.js";

/** @import { Tree, Value } from "./topictree.js" */
/** @typedef {{type: string, node: string, reason?: string, message?: string, dropped?: number, values?: Value[]}} Line */

// In milliseconds. A node sends a heartbeat every 15 s. The audit log records refusals, so they are retried rarely.
const silentFor = 40000, retryWithin = 3000, retryRefusalWithin = 60000, samplingFor = 10000;

export class Feed {
  live = false;
  /** @type {(Error & {status?: number}) | null} */ error = null;
  /** @type {Map<string, string>} the reason, by node */ missing = new Map();
  /** How the list of retained messages has ended: complete, limit or failed. It is empty until then. */
  listing = "";
  /** The last retained topic that the stream has listed. */
  listedTo = "";
  skipped = 0;
  dropped = 0;
  sampledAt = 0;
  gapAt = 0;
  stopped = new AbortController();

  /** @param {Tree} tree @param {string} filter */
  constructor(tree, filter) {
    this.tree = tree;
    this.filter = filter;
  }

  /** Reads streams until stop. One ends after an hour, with its token, or with its node. */
  async run() {
    for (let pause = 250; !this.stopped.signal.aborted; pause *= 2) {
      const began = Date.now();
      try {
        await this.read();
      } catch (err) {
        this.error = /** @type {Error} */ (err);
      }
      if (this.live) [this.gapAt, this.live] = [Date.now(), false];
      else this.listing ||= "failed";
      if (Date.now() - began > retryWithin && !this.error?.status) pause = 250;
      const status = this.error?.status ?? 0, refused = ![0, 401, 404, 502].includes(status);
      if (status === 422) return; // the filter is invalid
      pause = Math.min(pause, refused ? retryRefusalWithin : retryWithin);
      await new Promise(resolve => setTimeout(resolve, pause));
      while (document.hidden && !this.stopped.signal.aborted) { // a forgotten tab gives up its place
        await new Promise(resolve => setTimeout(resolve, 1000));
      }
    }
  }

  stop() { this.stopped.abort(); }

  async read() {
    if (this.stopped.signal.aborted) return;
    const read = may("operator"), done = new AbortController();
    let silence = setTimeout(() => done.abort(), silentFor), rest = "";
    try {
      const body = await openStream(read ? "topics/values" : "topics/activity", { filter: this.filter },
        AbortSignal.any([this.stopped.signal, done.signal]));
      const reader = body.pipeThrough(new TextDecoderStream()).getReader();
      for (let chunk; (chunk = await reader.read().catch(() => null))?.value;) {
        clearTimeout(silence);
        silence = setTimeout(() => done.abort(), silentFor);
        const lines = (rest + chunk?.value).split("\n");
        rest = lines.pop() ?? "";
        for (const line of lines) this.take(JSON.parse(line), read);
      }
    } finally {
      clearTimeout(silence);
      done.abort();
    }
  }

  /** @param {Line} line @param {boolean} read whether values have payloads */
  take({ type, node, reason = "", message = "", dropped = 0, values = [] }, read) {
    for (const v of values) {
      this.tree.add(v, { stored: type === "retained", read });
      if (v.skipped) [this.skipped, this.sampledAt] = [this.skipped + v.skipped, Date.now()];
      if (type === "retained") this.listedTo = v.topic;
    }
    if (type === "started") {
      [this.live, this.error] = [true, null];
      this.missing.clear();
      this.tree.stream++;
    } else if (type === "retained_end") {
      this.listing = reason;
      if (reason === "complete") this.tree.forgetUnlisted();
    } else if (type === "dropped") {
      [this.dropped, this.sampledAt] = [this.dropped + dropped, Date.now()];
    } else if (type === "node_missing") {
      this.missing.set(node, message);
    } else if (type === "node_joined") {
      this.missing.delete(node);
      this.gapAt = Date.now();
    }
  }

  /** Whether there may be retained topics below a prefix that the stream has not listed. @param {string} prefix */
  lacks(prefix) {
    return ["limit", "failed"].includes(this.listing) && (prefix > this.listedTo || this.listedTo.startsWith(prefix));
  }

  get sampling() { return Date.now() - this.sampledAt < samplingFor; }

  badge() {
    if (!this.live) return this.error || this.gapAt ? badge("bad", "not live") : badge("plain", "connecting");
    return this.sampling ? badge("warn", "live, sampled") : this.missing.size ? badge("warn", "live, incomplete")
      : badge("good", "live");
  }

  /** What keeps messages from reaching the page. */
  warnings() {
    const { error } = this;
    return [
      !!error?.status && error.status !== 401 && problem(error),
      this.live && this.missing.size > 0 && note("warn", [...this.missing].map(([node, why]) =>
        h("p", "Messages published on node ", name(node), ` are missing from this view. The node ${why}.`))),
    ];
  }

  /** What the tree lacks. */
  remarks() {
    return [
      this.sampling && note("warn", "Messages arrive faster than this page can show them, so it skips to the newest " +
        "value of each topic. Clients are not affected. A topic filter reduces the load."),
      this.skipped > 0 && soft(count(this.skipped, "message"), " skipped. The rates include them."),
      this.dropped > 0 && soft(`Too many topics changed at once, and ${number(this.dropped)} of their messages ` +
        "were left out. Some topics may be missing or out of date."),
      this.gapAt > 0 && soft(`The view was interrupted at ${clock(this.gapAt)}, and may have missed messages.`),
      this.listing === "failed" && soft("The values of retained topics are not loaded."),
      this.listing === "limit" && soft("Only some retained topics are loaded and marked. ",
        this.filter ? "Search to find the others." : "Open a branch or search to find the others."),
    ];
  }
}
