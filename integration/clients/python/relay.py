"""Usage: relay.py PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives."""

import sys

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties


def relay(port: int, client_id: str, level: int, qos: int) -> None:
    if level == mqtt.MQTTv5:
        session = Properties(PacketTypes.CONNECT)
        session.SessionExpiryInterval = 3600
        client = mqtt.Client(client_id=client_id, protocol=level)
        client.connect_async("127.0.0.1", port, clean_start=False, properties=session)
    else:
        client = mqtt.Client(client_id=client_id, protocol=level, clean_session=False)
        client.connect_async("127.0.0.1", port)
    client.on_connect = lambda *_: client.subscribe(f"{client_id}/in/#", qos)
    client.on_message = lambda _client, _userdata, message: print(message.payload.decode(), flush=True)
    client.loop_start()
    for line in sys.stdin:
        client.publish(f"{client_id}/out", line.strip(), qos)


relay(int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
