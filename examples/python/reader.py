"""Prints a stream from its start. With the same client ID, it continues where it stopped.

usage: reader.py STREAM CLIENT_ID HOST:PORT...
"""

import itertools
import logging
import signal
import sys
import time

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

log = logging.getLogger("reader")


def store(position: str, topic: str, payload: bytes) -> None:
    """Replace this with your own work. A message can come twice."""
    print(position, topic, payload.decode(errors="replace"), flush=True)


def on_message(_client: mqtt.Client, _data: None, message: mqtt.MQTTMessage) -> None:
    """Paho acknowledges when this returns. An exception stops the reader, and the message comes again."""
    user = dict(getattr(message.properties, "UserProperty", []))
    if "stream-gap" in user:
        log.warning("gap in partition %s: missed %s", user["stream-partition"], user["stream-gap"])
    if not message.topic.startswith("$SYS/streams/"):  # such a message only announces a gap
        store(f"{user['stream-partition']}:{user['stream-position']}", message.topic, message.payload)


def on_subscribe(_client: mqtt.Client, _data: None, _mid: int, codes: list[ReasonCode], props: object) -> None:
    if codes[0].is_failure:
        sys.exit(f"subscription refused: {getattr(props, 'ReasonString', codes[0])}")


def read(stream: str, client_id: str, address: str) -> None:
    """Reads until the connection closes."""
    client = mqtt.Client(CallbackAPIVersion.VERSION2, client_id, protocol=mqtt.MQTTv5, reconnect_on_failure=False)
    client.on_connect = lambda _client, _data, _flags, code, _props: log.info("connecting to %s: %s", address, code)
    client.on_subscribe = on_subscribe
    client.on_message = on_message  # a callback for the filter would never match: messages have their own topics
    properties = Properties(PacketTypes.CONNECT)
    properties.SessionExpiryInterval = 7 * 24 * 3600  # the session holds the position
    properties.ReceiveMaximum = 20  # a PINGRESP waits behind at most this many messages
    host, port = address.rsplit(":", 1)
    try:
        client.connect(host, int(port), keepalive=30, clean_start=False, properties=properties)
    except OSError as error:
        log.warning("connecting to %s: %s", address, error)
        return
    client.subscribe(f"$stream/{stream}@earliest", qos=1)  # an existing subscription keeps its position
    client.loop_forever()


if __name__ == "__main__":
    if len(sys.argv) < 4 or not all(":" in address for address in sys.argv[3:]):
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # the reader may stop at any moment
    for node in itertools.cycle(sys.argv[3:]):
        read(sys.argv[1], sys.argv[2], node)
        time.sleep(1)
