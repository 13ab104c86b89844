// Usage: relay.mjs PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives.

import { createInterface } from 'node:readline'

import mqtt from 'mqtt'

const [port, clientId] = process.argv.slice(2)
const protocolVersion = /** @type {3 | 4 | 5} */ (Number(process.argv[4]))
const qos = /** @type {0 | 1 | 2} */ (Number(process.argv[5]))

/** @type {import('mqtt').IClientOptions} */
const options = { clientId, protocolVersion, clean: false }
if (protocolVersion === 3) options.protocolId = 'MQIsdp'
if (protocolVersion === 5) options.properties = { sessionExpiryInterval: 3600 }

const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, options)
client.on('connect', () => client.subscribe(`${clientId}/in/#`, { qos }))
client.on('message', (_topic, payload) => console.log(payload.toString()))
client.on('error', (error) => console.error(error.message))
for await (const line of createInterface({ input: process.stdin })) client.publish(`${clientId}/out`, line, { qos })
