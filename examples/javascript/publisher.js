// Publishes each line of the standard input, and prints it once the cluster has committed it.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import mqtt from "mqtt";

const [topic, ...addresses] = process.argv.slice(2);
if (addresses.length === 0) {
  console.error("usage: node publisher.js TOPIC HOST:PORT...");
  process.exit(1);
}

// MQTT.js tries the servers in turn, and resends an unacknowledged message on the next connection.
const client = mqtt.connect({
  servers: addresses.map((a) => new URL(`mqtt://${a}`)).map((url) => ({ host: url.hostname, port: Number(url.port) })),
  protocol: "mqtt",
  protocolVersion: 5,
  keepalive: 10,
  connectTimeout: 10_000,
  reconnectOnConnackError: true,
});
client.on("error", (error) => console.error(error.message));

// MQTT.js hides the reason code 0x10. It is no error in MQTT, but nothing has stored the message.
let unmatched = false;
client.on("packetreceive", (packet) => {
  if (packet.cmd === "puback") unmatched = packet.reasonCode === 0x10;
});

/** @param {string} payload */
async function publish(payload) {
  // Every retry has the same ID, so a queue or stream with a --dedup-window stores the message once.
  const properties = { userProperties: { "flotilla-id": randomUUID() } };
  for (;;) {
    try {
      await client.publishAsync(topic, payload, { qos: 1, properties });
      if (!unmatched) return;
      console.error("retrying: no matching subscribers");
    } catch (error) {
      console.error(`retrying: ${error}`); // MQTT.js does not resend a refused message
    }
    await sleep(1000);
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  await publish(line);
  console.log("committed", line);
}
await client.endAsync(!client.connected);
