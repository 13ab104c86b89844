// Changes to a session on behalf of its client: subscribing, unsubscribing and purging its queue.

import { action } from "./action.js";
import { tenant } from "./address.js";
import { path, send } from "./api.js";
import { command, count } from "./format.js";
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
 * @param {{client_id: string, filter: string}} subscription
 * @returns {Element | false}
 */
export const removeSubscription = ({ client_id: id, filter }) => action("operator", "Remove", {
  title: ["Unsubscribe ", name(id), " from ", name(filter), "?"],
  text: "The client is not notified, and may subscribe again. Messages that are already queued stay.",
  command: () => command("subscription rm", [id, filter], { tenant: tenant() }),
  run: () => send("DELETE", path`sessions/${id}/subscriptions`, { filter }),
  done: "Subscription removed.",
});

/**
 * @param {string} id a client ID
 * @param {number} queued how many messages its session queue has
 * @returns {Element | false}
 */
export function purge(id, queued) {
  const question = {
    title: ["Purge the queue of ", name(id), "?"], danger: true,
    text: `This permanently deletes up to ${count(queued, "queued message")}, including any sent but not acknowledged.`,
    command: () => command("session purge", [id], { tenant: tenant() }),
    async run() {
      const answer = await send("DELETE", path`sessions/${id}/inbox`);
      question.done = `Purged ${count(answer.purged, "message")}; ${answer.remaining} left in the queue.`;
      return answer;
    },
    done: "",
  };
  return action("operator", "Purge queue", question);
}
