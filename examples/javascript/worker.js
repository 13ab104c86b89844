// Does the jobs of a queue, one at a time. After SIGINT or SIGTERM it finishes those that it holds.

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
 * @returns {Promise<number | Error>} the reason code of the PUBACK, or an error in order to send none
 */
async function handle(packet) {
  const attempt = Number(packet.properties?.userProperties?.["flotilla-attempt"] ?? 1);
  try {
    await work(packet.payload.toString(), attempt);
    return 0;
  } catch (error) {
    console.error(`attempt ${attempt} failed: ${error}`);
    // With --dead-letter-rejected, an error code makes the job a dead letter at once.
    return error instanceof InvalidJob ? 0x80 : new Error("the job returns after the queue's timeout");
  }
}

/**
 * Works until the connection closes. Each has its own client, because MQTT.js would send a late PUBACK on its next
 * connection, where the packet ID can belong to another job.
 * @param {string} address
 */
async function serve(address) {
  let current = Promise.resolve();
  let closed = false;
  const client = mqtt.connect(`mqtt://${address}`, {
    protocolVersion: 5,
    keepalive: 60, // longer than any job, because MQTT.js reads no PINGRESP during one
    connectTimeout: 10_000,
    reconnectPeriod: 0,
    // MQTT.js waits for done(). It does not wait for an async listener of "message", and acknowledges at once.
    customHandleAcks(_topic, _payload, packet, done) {
      if (closed) return;
      client.reschedulePing(); // a job shows that the broker is alive, and a PINGRESP may be behind the next ones
      current = handle(packet).then(done);
    },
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
