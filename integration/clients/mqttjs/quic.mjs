// MQTT.js over QUIC. The library accepts any stream, and @matrixai/quic, which wraps quiche, provides one.

import { randomFillSync } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import { Duplex } from 'node:stream'
import Logger, { LogLevel } from '@matrixai/logger'
import { QUICClient } from '@matrixai/quic'
import mqtt from 'mqtt'

/**
 * Adapts a pair of web streams. In Node.js 20, Duplex.fromWeb can throw a TypeError after a batch of writes.
 *
 * @param {{ readable: ReadableStream<Uint8Array>, writable: WritableStream<Uint8Array> }} pair
 * @returns {Duplex}
 */
function toDuplex({ readable, writable }) {
  const reader = readable.getReader()
  const writer = writable.getWriter()
  return new Duplex({
    allowHalfOpen: false,
    read() {
      reader.read().then(({ done, value }) => this.push(done ? null : Buffer.from(value)), (error) => this.destroy(error))
    },
    writev(chunks, callback) {
      writer.write(Buffer.concat(chunks.map(({ chunk }) => chunk))).then(() => callback(), callback)
    },
    final(callback) {
      writer.close().then(() => callback(), callback)
    },
  })
}

/**
 * Opens a QUIC connection, and starts an MQTT client on its first stream. The client cannot reconnect by itself.
 *
 * @param {string} url quic://HOST:PORT, where HOST is a name with an IPv4 address: quiche verifies only DNS names
 * @param {import('mqtt').IClientOptions} options those of MQTT.js; ca is a Buffer with PEM
 * @returns {Promise<import('mqtt').MqttClient>}
 */
export async function connect(url, options) {
  const { hostname, port } = new URL(url)
  const quic = await QUICClient.createQUICClient({
    host: hostname,
    port: Number(port),
    localHost: '0.0.0.0',
    resolveHostname: async (name) => (await lookup(name, 4)).address,
    config: { applicationProtos: ['mqtt'], ca: String(options.ca) },
    crypto: { ops: { randomBytes: async (buffer) => void randomFillSync(new Uint8Array(buffer)) } },
    logger: new Logger('quic', LogLevel.SILENT),
  })
  const stream = toDuplex(quic.connection.newStream())
  stream.once('close', () => quic.destroy({ force: true }))
  return new mqtt.MqttClient(() => stream, { ...options, reconnectPeriod: 0 })
}
