// Changes to a session on behalf of its client: subscribing, unsubscribing and purging its queue.

import { action } from "./action.js";
import { tenant } from "./address.js";
import { path, send } from "./api.js";
import { command, count } from "./format.js";
import { lastMember } from "./impact.js";
import { name } from "./parts.js";

/** @typedef {{filter?: string, qos?: string}} Values the fields of the dialog */

/**
 * @param {string} id a client ID
 * @returns {Element | false} a button, if the caller's role allows the change
 */
export const addSubscription = id => action("operator", "Add subscription", {
  title: ["Add a subscription for ", name(id), "?"],
  text: "The client receives matching messages as if it had subscribed itself. Its ACL applies.",
  fields: [
    ["Topic filter", { name: "filter", required: true }],
    ["QoS", { name: "qos", options: ["0", "1", "2"], value: "1" }],
  ],
  command: (/** @type {Values} */ { filter = "", qos }) =>
    command("subscription add", [id, filter], { qos, tenant: tenant() }),
  run: (/** @type {Values} */ { filter, qos }) =>
    send("POST", path`sessions/${id}/subscriptions`, {}, { filter, qos: Number(qos) }),
  done: "Subscription added.",
});

/**
 * @param {{client_id: string, filter: string, share: string}} subscription
 * @returns {Element | false}
 */
export const removeSubscription = ({ client_id: id, filter, share }) => action("operator", "Remove", {
  title: ["Unsubscribe ", name(id), " from ", name(filter), "?"],
  text: "This deletes one subscription. The client is not notified, and may subscribe again. " + (share
    ? "It keeps the messages that it may already have been sent." + lastMember
    : "Messages that are already queued are kept."),
  danger: Boolean(share),
  command: () => command("subscription rm", [id, filter], { tenant: tenant() }),
  request: () => ["DELETE", path`sessions/${id}/subscriptions`, { filter }],
  done: "Subscription removed.",
});

/**
 * @param {string} id a client ID
 * @returns {Element | false}
 */
export function purge(id) {
  const question = {
    title: ["Purge the queue of ", name(id), "?"], danger: true,
    text: "This permanently deletes the queued messages, including those that were sent but not acknowledged. " +
      "Messages of shared subscriptions, QoS 2 handshakes and in-flight payloads of 512 KiB or more remain. " +
      "The session, its subscriptions and its connection are kept.",
    command: () => command("session purge", [id], { tenant: tenant() }),
    request: () => ["DELETE", path`sessions/${id}/inbox`],
    async run(/** @type {unknown} */ _, /** @type {() => Promise<{purged: number, remaining: number, more?: boolean}>} */ go) {
      const answer = await go();
      question.done = `Purged ${count(answer.purged, "message")}; ${answer.remaining} left in the queue.` +
        (answer.more ? " The purge timed out. Repeat it to delete the rest." : "");
      return answer;
    },
    done: "",
  };
  return action("operator", "Purge queue", question);
}
