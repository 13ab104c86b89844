// Shows the effects of a change as the cluster predicts them.

import { predict } from "./api.js";
import { fill, h } from "./dom.js";
import { bullets, note, said, soft } from "./parts.js";

/** @typedef {[method: string, route: string, query?: object, body?: object]} Request the arguments of send */

/** In milliseconds: how long the typing must pause before the cluster is asked again. */
const typingPause = 400;

export const lastMember =
  " A shared subscription that loses its last member is deleted with its queue, unless it is persistent.";
export const sharedMessages =
  " Messages of a shared subscription return to its queue, except QoS 2 messages that may have been sent." + lastMember;
export const cleanSessions =
  " Persistent sessions are kept. Clean sessions are deleted with their undelivered messages." + lastMember;
export const disallowed =
  " Subscriptions that are no longer allowed are suspended, and deleted with their messages after a day." + lastMember;

/**
 * @param {() => Request} request
 * @returns {Promise<unknown>} what to show
 */
async function effectsOf(request) {
  try {
    /** @type {{text: string}[]} */
    const effects = await predict(...request());
    return effects.length ? note("warn", bullets(effects.map(e => said(e.text))))
      : soft("This affects no current messages, subscriptions or permissions.");
  } catch (err) {
    return note("warn", "The effects are unknown: " + /** @type {Error} */ (err).message);
  }
}

/**
 * The confirmation does not wait for the effects, so it stays usable during an outage.
 * @returns {{el: Element, follow: (request: (() => Request) | false) => void}} the element, and a function that takes
 *   each new state of the request, or false while that is incomplete
 */
export function effectsPane() {
  const el = h("div.effects", { "aria-live": "polite" });
  let newest = 0;
  /** @param {(() => Request) | false} request */
  function follow(request) {
    const turn = ++newest;
    fill(el, request && soft("Counting the effects…"));
    setTimeout(async () => {
      if (!request || turn !== newest) return;
      const content = await effectsOf(request);
      if (turn === newest) fill(el, content);
    }, turn === 1 ? 0 : typingPause);
  }
  return { el, follow };
}
