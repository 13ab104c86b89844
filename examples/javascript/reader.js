// Prints a stream from its start. With the same client ID, it continues where it stopped.

import { setTimeout as sleep } from "node:timers/promises";

import mqtt from "mqtt";

const [stream, clientId, ...addresses] = process.argv.slice(2);
if (addresses.length === 0) {
  console.error("usage: node reader.js STREAM CLIENT_ID HOST:PORT...");
  process.exit(1);
}

/**
 * Replace this with your own work. A message can come twice.
 * @param {string} position
 * @param {string} topic
 * @param {Buffer | string} payload
 * @returns {Promise<void>}
 */
function store(position, topic, payload) {
  return new Promise((resolve, reject) => {
    process.stdout.write(`${position} ${topic} ${payload}\n`, (error) => (error ? reject(error) : resolve()));
  });
}

/** @param {import("mqtt").IPublishPacket} packet */
async function handle({ topic, payload, properties }) {
  const user = properties?.userProperties ?? {};
  if (user["stream-gap"]) console.error(`gap in partition ${user["stream-partition"]}: missed ${user["stream-gap"]}`);
  if (topic.startsWith("$SYS/streams/")) return; // such a message only announces a gap
  await store(`${user["stream-partition"]}:${user["stream-position"]}`, topic, payload);
}

/** @param {unknown} reason */
function fail(reason) {
  console.error(reason);
  process.exit(1);
}

/**
 * Reads until the connection closes and the last message is stored, so two connections never store at the same time.
 * @param {string} address
 */
async function read(address) {
  const client = mqtt.connect(`mqtt://${address}`, {
    clientId,
    protocolVersion: 5,
    clean: false,
    keepalive: 30,
    connectTimeout: 10_000,
    reconnectPeriod: 0,
    properties: {
      sessionExpiryInterval: 7 * 24 * 3600, // the session holds the position
      receiveMaximum: 20, // a PINGRESP waits behind at most this many messages
    },
  });
  client.on("error", (error) => console.error(error.message));
  let current = Promise.resolve();
  // MQTT.js waits for done(). It does not wait for an async listener of "message", and acknowledges at once.
  client.handleMessage = (packet, done) => {
    current = handle(packet).then(() => done(), fail); // after a failure, the next run gets the message again
  };
  // An existing subscription keeps its position.
  client.subscribe(`$stream/${stream}@earliest`, { qos: 1 }, (error, _granted, suback) => {
    if (error && suback) fail(`subscription refused: ${suback.properties?.reasonString ?? error.message}`);
  });
  await new Promise((resolve) => client.once("close", () => resolve(undefined)));
  await current;
}

for (let i = 0; ; i++) {
  await read(addresses[i % addresses.length]);
  await sleep(1000);
}
