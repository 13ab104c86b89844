"""Publishes each line of the standard input, and prints it once the cluster has committed it.

usage: publisher.py TOPIC HOST:PORT...
"""

import itertools
import logging
import queue
import sys
import time
import uuid

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

log = logging.getLogger("publisher")
Replies = queue.SimpleQueue[ReasonCode | None]  # the code of each PUBACK, and None when the connection has closed


def connect(address: str) -> tuple[mqtt.Client, Replies]:
    replies = Replies()
    # Paho would only ever reconnect to the same address.
    client = mqtt.Client(CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5, reconnect_on_failure=False)
    client.on_connect = lambda _client, _data, _flags, code, _props: log.info("connecting to %s: %s", address, code)
    # wait_for_publish() also succeeds for a refused message. Only this callback gets the reason code.
    client.on_publish = lambda _client, _data, _mid, code, _props: replies.put(code)
    client.on_disconnect = lambda *_: replies.put(None)
    host, port = address.rsplit(":", 1)
    try:
        client.connect(host, int(port), keepalive=10)
        client.loop_start()
    except OSError as error:
        log.warning("connecting to %s: %s", address, error)
        replies.put(None)
    return client, replies


def main(topic: str, addresses: list[str]) -> None:
    nodes = itertools.cycle(addresses)
    client, replies = connect(next(nodes))
    for line in sys.stdin:
        payload = line.rstrip("\n")
        properties = Properties(PacketTypes.PUBLISH)
        # Every retry has the same ID, so a queue or stream with a --dedup-window stores the message once.
        properties.UserProperty = ("flotilla-id", str(uuid.uuid4()))
        while True:
            client.publish(topic, payload, qos=1, properties=properties)
            code = replies.get()
            if code is not None and code.value == 0:  # 0x10 is no error in MQTT, but nothing has stored the message
                break
            log.warning("retrying: %s", code or "no connection")
            time.sleep(1)
            if code is None:
                client, replies = connect(next(nodes))
        print("committed", payload, flush=True)
    client.disconnect()
    replies.get()


if __name__ == "__main__":
    if len(sys.argv) < 3 or not all(":" in address for address in sys.argv[2:]):
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    main(sys.argv[1], sys.argv[2:])
