// Does the jobs of a queue with explicit answers, one at a time. After SIGINT or SIGTERM it finishes the current job
// and releases the others.

import { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import mqtt from "mqtt";

const [subscription, ...addresses] = process.argv.slice(2);
if (addresses.length === 0) {
  console.error("usage: node worker.js '$share/QUEUE/FILTER' HOST:PORT...");
  process.exit(1);
}

/** A failure that another attempt would not cure. */
class InvalidJob extends Error {}

/**
 * Replace this with your own work. A job can run twice.
 * @param {string} job
 * @param {number} attempt
 */
async function work(job, attempt) {
  if (job === "invalid") throw new InvalidJob("the job is invalid");
  if (job === "flaky" && attempt === 1) throw new Error("the database is busy");
  await sleep(50);
  console.log(`done ${job} (attempt ${attempt})`);
}

/**
 * @param {import("mqtt").IPublishPacket} packet
 * @returns {Promise<string>} the answer
 */
async function handle(packet) {
  const attempt = Number(packet.properties?.userProperties?.["flotilla-attempt"] ?? 1);
  try {
    await work(packet.payload.toString(), attempt);
    return "done";
  } catch (error) {
    console.error(`attempt ${attempt} failed: ${error}`);
    return error instanceof InvalidJob ? `reject ${error.message}` : "retry";
  }
}

/**
 * Does or releases a job, and tells the queue. The PUBACK that MQTT.js has sent only confirms receipt.
 * @param {import("mqtt").MqttClient} client
 * @param {import("mqtt").IPublishPacket} packet
 * @param {boolean} leaving
 */
async function answer(client, packet, leaving) {
  const topic = packet.properties?.userProperties?.["flotilla-answer"];
  if (packet.qos === 0 || typeof topic !== "string") {
    await handle(packet); // the queue lacks --ack explicit, so it cannot take the message back
  } else if (client.connected) {
    const payload = leaving ? "release" : await handle(packet);
    client.publish(topic, payload, { qos: 1 }, (error) => {
      if (error) console.error(`the answer failed, so the job can run again: ${error.message}`);
    });
  }
}

/**
 * Works until the connection closes. The queue then takes back the jobs that have no answer.
 * @param {string} address
 */
async function serve(address) {
  let current = Promise.resolve();
  let closed = false;
  let leaving = false;
  const client = mqtt.connect(`mqtt://${address}`, {
    protocolVersion: 5,
    keepalive: 10,
    connectTimeout: 10_000,
    reconnectPeriod: 0,
  });
  // Without this, an answer can wait 40 ms for the TCP acknowledgement of the job's PUBACK.
  if (client.stream instanceof Socket) client.stream.setNoDelay(true);
  client.on("message", (_topic, _payload, packet) => {
    current = current.then(() => answer(client, packet, leaving));
  });
  client.on("error", (error) => console.error(error.message));
  client.on("close", () => (closed = true));
  client.subscribe(subscription, { qos: 1 }, (error, _granted, suback) => {
    if (!error || !suback) return;
    console.error(`subscription refused: ${suback.properties?.reasonString ?? error.message}`);
    process.exit(1);
  });

  while (!closed && !stopping) await sleep(100);
  if (client.connected) {
    leaving = true;
    await client.unsubscribeAsync(subscription).catch((error) => console.error(error.message));
    // Jobs that were already assigned can follow the UNSUBACK, so the worker waits for a quiet second.
    for (let last; last !== current; await sleep(1000)) await (last = current);
  }
  await current;
  await client.endAsync(!client.connected);
}

let stopping = false;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => (stopping = true));
for (let i = 0; !stopping; i++) {
  await serve(addresses[i % addresses.length]);
  if (!stopping) await sleep(1000);
}
