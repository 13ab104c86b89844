// MQTT.js over QUIC. The library accepts any stream, and @matrixai/quic, which wraps quiche, provides one.

import { randomFillSync } from 'node:crypto'
import { Duplex } from 'node:stream'
import Logger, { LogLevel } from '@matrixai/logger'
import { QUICClient } from '@matrixai/quic'
import mqtt from 'mqtt'

/**
 * Opens a QUIC connection, and starts an MQTT client on its first stream. The client cannot reconnect by itself.
 *
 * @param {string} url quic://HOST:PORT, where HOST has an IPv4 address
 * @param {import('mqtt').IClientOptions} options those of MQTT.js; ca is a Buffer with PEM
 * @returns {Promise<import('mqtt').MqttClient>}
 */
export async function connect(url, options) {
  const { hostname, port } = new URL(url)
  const quic = await QUICClient.createQUICClient({
    host: hostname,
    port: Number(port),
    localHost: '0.0.0.0',
    config: { applicationProtos: ['mqtt'], ca: String(options.ca) },
    crypto: { ops: { randomBytes: async (buffer) => void randomFillSync(new Uint8Array(buffer)) } },
    logger: new Logger('quic', LogLevel.SILENT),
  })
  const { readable, writable } = quic.connection.newStream()
  const stream = Duplex.fromWeb({ readable, writable })
  stream.once('close', () => quic.destroy({ force: true }))
  return new mqtt.MqttClient(() => stream, { ...options, reconnectPeriod: 0 })
}
