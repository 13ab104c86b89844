"""Runs one job of integration/kafka with kafka-python."""

import json
import logging
import signal
import sys

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition

logging.basicConfig()  # A consumer only logs a denial or a failed login, and tries again.
job = json.loads(sys.argv[1])
topic = job["topic"]
options = {"bootstrap_servers": job["broker"]}
if job["user"]:
    options.update(
        security_protocol="SASL_PLAINTEXT",
        sasl_mechanism="PLAIN",
        sasl_plain_username=job["user"],
        sasl_plain_password=job["password"],
    )
if job["cert"]:
    options.update(security_protocol="SSL", ssl_cafile=job["ca"], ssl_certfile=job["cert"], ssl_keyfile=job["key"])


def consume(consumer):
    stopped = []
    signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
    while not stopped:
        for records in consumer.poll(timeout_ms=200).values():
            for r in records:
                line = {
                    "partition": r.partition,
                    "offset": r.offset,
                    "ts": r.timestamp,
                    "key": r.key.decode(),
                    "payload": r.value.decode(),
                    "headers": [text for key, value in r.headers for text in (key, value.decode())],
                }
                print(json.dumps(line), flush=True)
    consumer.close()


if job["mode"] == "topics":
    admin = KafkaAdminClient(**options)
    admin.describe_consumer_groups(["absent"])  # It asks for the authorized operations, as list_topics does.
    print(json.dumps({"topics": [{"topic": name} for name in admin.list_topics()]}))
elif job["mode"] == "produce":
    KafkaProducer(retries=5, **options).send(topic, b"refused").get()
elif job["mode"] == "group":
    consume(KafkaConsumer(topic, group_id=job["group"], auto_offset_reset="earliest", **options))
else:
    consumer = KafkaConsumer(auto_offset_reset="earliest", **options)
    partitions = [TopicPartition(topic, p) for p in range(job["partitions"])]
    consumer.assign(partitions)
    if job["since"]:
        for partition, found in consumer.offsets_for_times({p: job["since"] for p in partitions}).items():
            if found:
                consumer.seek(partition, found.offset)
            else:
                consumer.seek_to_end(partition)
    consume(consumer)
