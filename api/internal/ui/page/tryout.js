// An MQTT client in the page. It logs in like any device: the API key gives it no right.

import { caller, get, hostPort, loopback } from "./api.js";
import { fill, h, update } from "./dom.js";
import { clock, count, millis, size } from "./format.js";
import { Client } from "./mqtt.js";
import {
  card, columns, field, heading, name, payload, problem, row, soft, state, table, valuesOf,
} from "./parts.js";

const messagesKept = 100, bytesShown = 1000, drawAfter = 100;
const qosField = () => field("QoS", { name: "qos", value: "1", options: ["0", "1", "2"] });

/** The address of a client port of the node that answers. */
async function brokerURL() {
  const secure = location.protocol === "https:";
  const ports = caller.tenant ? [] : (await get("listeners", { limit: 1000 }).catch(() => ({}))).items ?? [];
  const own = ports.filter(l => l.node === caller.node && l.websocket);
  const l = own.find(l => l.tls === secure) ?? own[0] ??
    { tls: secure, addr: secure ? ":8883" : ":1883", websocket: "/mqtt" };
  return listenerURL(l, location);
}

/**
 * The WebSocket URL of a listener for a page at a location. If the browser cannot reach the listener directly,
 * this is the URL at which a reverse proxy on the page's host would usually serve it.
 */
export function listenerURL(l, { protocol, host: pageHost, hostname }) {
  const [host, port] = hostPort(l.addr), secure = protocol === "https:";
  const direct = loopback(host) ? loopback(hostname) : l.tls || !secure;
  if (!direct) return `${secure ? "wss" : "ws"}://${pageHost}${l.websocket}`;
  return l.tls ? `wss://${hostname}:${port}${l.websocket}` : `ws://${host}:${port}${l.websocket}`;
}

/** A form that shows what submit returns, or throws. */
function form(submit, ...content) {
  const inputs = h("fieldset.fields", content), outcome = h("div", { role: "status" });
  async function attempt(run) {
    fill(outcome);
    try {
      fill(outcome, await run());
    } catch (err) {
      fill(outcome, problem(err));
    }
  }
  const onsubmit = event => {
    event.preventDefault();
    attempt(() => submit(valuesOf(el)));
  };
  const el = h("form.stack", { onsubmit }, inputs, outcome);
  return { el, inputs, outcome, attempt };
}

function messageLog() {
  const el = h("div.stack"), messages = [];
  let received = 0, timer;
  function draw() {
    timer = null;
    update(el, table(messages, [
      ["Time", m => clock(m.at), "tight soft minor"], ["Topic", m => name(m.topic)],
      ["Payload", m => payload(m.bytes, bytesShown)], ["Size", m => size(m.size), "n minor"],
      ["QoS", m => m.qos + (m.retain ? ", retained" : ""), "n minor"],
    ], "No messages received yet."),
    received > messagesKept && soft(`The newest ${messagesKept} of ${count(received, "message")}.`));
  }
  function add(m) {
    messages.unshift({ ...m, at: Date.now(), size: m.bytes.length, bytes: m.bytes.slice(0, bytesShown + 1) });
    messages.length = Math.min(++received, messagesKept);
    timer ??= setTimeout(draw, drawAfter);
  }
  draw();
  return { el, add };
}

const publishForm = client => form(async v => {
  if (/[+#]/.test(v.topic)) throw new Error("a topic cannot contain + or #");
  const began = performance.now();
  const code = await client().publish(v.topic, v.payload, Number(v.qos), v.retain === "yes");
  return soft(v.qos === "0" ? "Sent. QoS 0 has no acknowledgement."
    : `Acknowledged after ${millis(performance.now() - began)}.`, code === 0x10 && " No matching subscribers.");
}, field("Topic", { name: "topic", required: true }), qosField(),
field("Retain", { name: "retain", options: ["no", "yes"] }),
field("Payload", { name: "payload", tag: "textarea" }), h("button.primary", "Publish"));

let page, client;

function build() {
  const log = messageLog(), filters = new Map(), subscribed = h("div"), status = h("div");
  let connected = false;

  const login = form(async values => {
    client?.close();
    client = new Client(log.add, err => {
      connected = false;
      filters.clear();
      fill(login.outcome, err && problem(err));
      draw();
    });
    await client.connect(values);
    connected = true;
    draw();
    subscribe.el.elements.filter.focus();
  }, field("WebSocket URL", { name: "url", required: true, pattern: "wss?://.+" }),
  field("Client ID", { name: "client", value: "dashboard-" + Math.random().toString(36).slice(2, 10) }),
  field("User", { name: "user" }), field("Password", { name: "password", type: "password" }),
  h("button.primary", "Connect"));

  const subscribe = form(async ({ filter, qos }) => {
    filters.set(filter, await client.subscribe(filter, Number(qos)));
    draw();
  }, field("Filter", { name: "filter", required: true }), qosField(), h("button.primary", "Subscribe"));

  const unsubscribe = filter => subscribe.attempt(async () => {
    await client.unsubscribe(filter);
    filters.delete(filter);
    draw();
  });

  const publish = publishForm(() => client);

  function draw() {
    login.inputs.disabled = connected;
    subscribe.inputs.disabled = publish.inputs.disabled = !connected;
    update(status, row(state(connected ? "connected" : "offline"),
      connected && h("button", { onclick: () => client.close() }, "Disconnect")));
    update(subscribed, table([...filters], [
      ["Filter", ([filter]) => name(filter)], ["QoS", ([, qos]) => qos, "n"],
      ["Action", ([filter]) => h("button", { onclick: () => unsubscribe(filter) }, "Unsubscribe"), "n"],
    ], "No subscriptions yet."));
  }

  draw();
  brokerURL().then(url => login.el.elements.url.value ||= url);
  return [
    heading("MQTT client", status),
    card("Connection", soft("This is a real MQTT client. If you use another client's ID, that client is " +
      "disconnected and its session is discarded."), login.el),
    columns(card("Subscribe", subscribe.el, subscribed), card("Publish", publish.el)),
    card("Received", log.el),
  ];
}

/** The page is built once, so the client stays connected while other pages are shown. */
export const tryout = () => page ??= build();

/** Leaves the next person at this tab no connection, no password and no payload. */
export function endTryout() {
  client?.close();
  page = client = undefined;
}
