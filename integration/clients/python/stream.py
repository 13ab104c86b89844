"""Prints the messages of the stream "s" until it is killed. It subscribes only if it has no session."""

import sys

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes

from client import properties


def on_connect(client, _userdata, flags, _code, _properties):
    if not flags["session present"]:
        offset = properties(PacketTypes.SUBSCRIBE, UserProperty=("stream-offset", "earliest"))
        client.subscribe("$stream/s", qos=1, properties=offset)


reader = mqtt.Client(client_id="paho", protocol=mqtt.MQTTv5)
reader.on_connect = on_connect
reader.on_message = lambda _client, _userdata, m: print(m.topic, m.payload.decode(), flush=True)
reader.connect("127.0.0.1", int(sys.argv[1]), clean_start=False, properties=properties(PacketTypes.CONNECT, SessionExpiryInterval=600))
reader.loop_forever()
