// As much of an MQTT 5 client as trying out needs: a clean session over WebSocket, with QoS 0, 1 and 2.

const [CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK] =
  [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11];
const PINGREQ = 12, DISCONNECT = 14, noProperties = 0;
// In seconds. A browser runs the timers of a hidden tab once a minute only.
const keepAlive = 120, pingEvery = 10;

const reasons = {
  0x81: "malformed packet", 0x82: "protocol error", 0x85: "client id not valid",
  0x86: "bad user name or password", 0x87: "not authorized", 0x88: "server unavailable", 0x89: "server busy",
  0x8a: "banned", 0x8b: "server shutting down", 0x8e: "session taken over", 0x8f: "topic filter invalid",
  0x90: "topic name invalid", 0x95: "packet too large", 0x97: "quota exceeded", 0x98: "administrative action",
  0x9a: "retain not supported", 0x9b: "QoS not supported", 0x9c: "use another server",
};
const refusal = code => new Error(`the broker returned: ${reasons[code] ?? "refused"} (0x${code.toString(16)})`);

const utf8 = text => [...new TextEncoder().encode(text)];
const uint16 = n => [n >> 8, n & 255];
const varint = n => n < 128 ? [n] : [n & 127 | 128, ...varint(n >> 7)];

function string(text) {
  const bytes = utf8(text);
  if (bytes.length > 65535) throw new Error("MQTT strings are limited to 65,535 bytes");
  return [uint16(bytes.length), bytes];
}

/** Start and end of what follows the variable length at a position. They are Infinity if it is cut off. */
function sized(bytes, at) {
  for (let n = 0, shift = 0; at < bytes.length; shift += 7) {
    n |= (bytes[at] & 127) << shift;
    if (bytes[at++] < 128) return [at, at + n];
  }
  return [Infinity, Infinity];
}

export class Client {
  #socket; #pings; #onMessage; #onEnd;
  #buffer = new Uint8Array(); #filled = 0; #lastID = 0; #heard = true;
  #waiting = new Map(); // by packet id; 0 is the CONNECT

  /** onEnd is called once, with an error unless close has ended the connection. */
  constructor(onMessage, onEnd) {
    [this.#onMessage, this.#onEnd] = [onMessage, onEnd];
  }

  connect({ url, client, user, password }) {
    const flags = 2 | (user ? 128 : 0) | (password ? 64 : 0);
    const hello = [string("MQTT"), 5, flags, uint16(keepAlive), noProperties, string(client),
      [user, password].filter(Boolean).map(string)];
    let ending = "the WebSocket connection failed. Check the URL, and that websocket.origins allows " +
      `${location.origin}. The node's log may show the reason`;
    const socket = this.#socket = new WebSocket(url, "mqtt");
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      ending = "the connection was lost";
      this.#send(CONNECT, 0, hello);
    };
    socket.onmessage = event => this.#read(new Uint8Array(event.data));
    socket.onerror = socket.onclose = () => this.#end(new Error(ending));
    this.#pings = setInterval(() => {
      if (!this.#heard) return this.#end(new Error("the broker does not respond"));
      this.#heard = false;
      this.#send(PINGREQ, 0);
    }, pingEvery * 1000);
    return this.#answer(0);
  }

  // These three return the reason code of the acknowledgement, or throw a refusal.

  subscribe(filter, qos) {
    return this.#request(SUBSCRIBE, 2, id => [id, noProperties, string(filter), qos]);
  }

  unsubscribe(filter) {
    return this.#request(UNSUBSCRIBE, 2, id => [id, noProperties, string(filter)]);
  }

  publish(topic, text, qos, retain) {
    const flags = qos << 1 | retain, body = id => [string(topic), id, noProperties, utf8(text)];
    return qos ? this.#request(PUBLISH, flags, body) : this.#send(PUBLISH, flags, body([]));
  }

  close() {
    this.#send(DISCONNECT, 0);
    this.#end();
  }

  #send(type, flags, parts = []) {
    if (this.#socket?.readyState !== WebSocket.OPEN) return;
    const body = parts.flat(Infinity);
    this.#socket.send(Uint8Array.from([type << 4 | flags, ...varint(body.length), ...body]));
  }

  #request(type, flags, body) {
    this.#lastID = this.#lastID % 65535 + 1;
    this.#send(type, flags, body(uint16(this.#lastID)));
    return this.#answer(this.#lastID);
  }

  #answer(id) {
    return new Promise((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
  }

  #settle(id, code) {
    const waiter = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (code < 128) waiter?.resolve(code);
    else waiter?.reject(refusal(code));
  }

  /** A frame may hold several packets, or a piece of one. */
  #read(frame) {
    this.#heard = true;
    const filled = this.#filled + frame.length;
    if (filled > this.#buffer.length) {
      const old = this.#buffer;
      (this.#buffer = new Uint8Array(2 * filled)).set(old);
    }
    this.#buffer.set(frame, this.#filled);
    const bytes = this.#buffer.subarray(0, filled);
    let at = 0;
    for (;;) {
      const [start, end] = sized(bytes, at + 1);
      if (end > filled) break;
      this.#take(bytes[at] >> 4, bytes[at] & 15, bytes.subarray(start, end));
      at = end;
    }
    if (at > 0) bytes.copyWithin(0, at);
    this.#filled = filled - at;
  }

  #take(type, flags, body) {
    const id = body[0] << 8 | body[1], code = body[2] ?? 0;
    switch (type) {
      case CONNACK: return body[1] ? this.#end(refusal(body[1])) : this.#settle(0, 0);
      case PUBLISH: return this.#receive(flags, body);
      case PUBACK: case PUBCOMP: return this.#settle(id, code);
      case PUBREC: return code < 128 ? this.#send(PUBREL, 2, uint16(id)) : this.#settle(id, code);
      case PUBREL: return this.#send(PUBCOMP, 0, uint16(id));
      case SUBACK: case UNSUBACK: return this.#settle(id, body.at(-1));
      case DISCONNECT: return this.#end(refusal(body[0] ?? 0));
    }
  }

  /** The bytes of the payload are valid during onMessage only. */
  #receive(flags, body) {
    const qos = flags >> 1 & 3, idAt = 2 + (body[0] << 8 | body[1]);
    const [, payloadAt] = sized(body, qos ? idAt + 2 : idAt);
    const topic = new TextDecoder().decode(body.subarray(2, idAt));
    this.#onMessage({ topic, qos, retain: Boolean(flags & 1), bytes: body.subarray(payloadAt) });
    if (qos) this.#send(qos === 1 ? PUBACK : PUBREC, 0, [body[idAt], body[idAt + 1]]);
  }

  #end(err) {
    if (!this.#socket) return;
    clearInterval(this.#pings);
    this.#socket.close();
    this.#socket = null;
    for (const { reject } of this.#waiting.values()) reject(err ?? new Error("the connection is closed"));
    this.#onEnd(err);
  }
}
