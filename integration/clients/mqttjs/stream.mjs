// Prints the messages of the stream "s" until it is killed. It subscribes only if it has no session.

import mqtt from 'mqtt'

/** @type {import('mqtt').IClientOptions} */
const options = { clientId: 'mqttjs', protocolVersion: 5, clean: false, resubscribe: false, properties: { sessionExpiryInterval: 600 } }
const client = mqtt.connect(`mqtt://127.0.0.1:${process.argv[2]}`, options)
client.on('connect', (ack) => {
  if (!ack.sessionPresent) client.subscribe('$stream/s', { qos: 1, properties: { userProperties: { 'stream-offset': 'earliest' } } })
})
client.on('message', (topic, payload) => console.log(`${topic} ${payload}`))
client.on('error', (error) => console.error(error.message))
