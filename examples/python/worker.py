"""Does the jobs of a queue with explicit answers, one at a time.

After SIGINT or SIGTERM it finishes the current job and releases the others.

usage: worker.py '$share/QUEUE/FILTER' HOST:PORT...
"""

import itertools
import logging
import queue
import signal
import socket
import sys
import threading
import time

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.reasoncodes import ReasonCode

log = logging.getLogger("worker")
stopping = threading.Event()


class InvalidJob(Exception):
    """A failure that another attempt would not cure."""


def work(job: str, attempt: int) -> None:
    """Replace this with your own work. A job can run twice."""
    if job == "invalid":
        raise InvalidJob("the job is invalid")
    if job == "flaky" and attempt == 1:
        raise TimeoutError("the database is busy")
    time.sleep(0.05)
    print(f"done {job} (attempt {attempt})", flush=True)


def handle(payload: bytes, attempt: int) -> str:
    """Does a job and returns its answer."""
    try:
        work(payload.decode(), attempt)
    except Exception as error:
        log.exception("attempt %d failed", attempt)
        return f"reject {error}" if isinstance(error, InvalidJob) else "retry"
    return "done"


def answer(client: mqtt.Client, message: mqtt.MQTTMessage, leaving: bool) -> None:
    """Does or releases a job, and tells the queue. Paho's own PUBACK only confirms receipt."""
    properties = dict(getattr(message.properties, "UserProperty", []))
    if message.qos == 0 or "flotilla-answer" not in properties:
        handle(message.payload, 1)  # the queue lacks --ack explicit, so it cannot take the message back
        return
    payload = "release" if leaving else handle(message.payload, int(properties["flotilla-attempt"]))
    client.publish(properties["flotilla-answer"], payload, qos=1)


def check_answer(code: ReasonCode) -> None:
    if code.value != 0:
        log.warning("the answer has not counted, so the job can run again: %s", code)


def set_no_delay(sock: object) -> None:
    if isinstance(sock, socket.socket):  # with or without TLS
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def serve(subscription: str, address: str) -> None:
    """Works until the connection closes. The queue then takes back the jobs that have no answer."""
    inbox = queue.SimpleQueue[mqtt.MQTTMessage | ReasonCode]()  # the queue's --prefetch bounds it
    unsubscribed, closed = threading.Event(), threading.Event()
    client = mqtt.Client(CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5, reconnect_on_failure=False)
    client.on_connect = lambda _client, _data, _flags, code, _props: log.info("connecting to %s: %s", address, code)
    client.on_subscribe = lambda _client, _data, _mid, codes, _props: inbox.put(codes[0])
    client.on_message = lambda _client, _data, message: inbox.put(message)  # work here would block the keep alive
    client.on_publish = lambda _client, _data, _mid, code, _props: check_answer(code)
    client.on_unsubscribe = lambda *_: unsubscribed.set()
    client.on_disconnect = lambda *_: closed.set()
    # Without this, an answer can wait 40 ms for the TCP acknowledgement of the job's PUBACK.
    client.on_socket_open = lambda _client, _data, sock: set_no_delay(sock)
    host, port = address.rsplit(":", 1)
    client.connect(host, int(port), keepalive=10)
    client.subscribe(subscription, qos=1)
    client.loop_start()

    leaving = False
    while not closed.is_set():
        if stopping.is_set() and not leaving:
            leaving = True
            client.unsubscribe(subscription)
        draining = unsubscribed.is_set()
        try:
            item = inbox.get(timeout=1)
        except queue.Empty:
            if draining:  # jobs that were already assigned can follow the UNSUBACK, so it waits for a quiet second
                client.disconnect()
                closed.wait()
            continue
        if isinstance(item, mqtt.MQTTMessage):
            answer(client, item, leaving)
        elif item.is_failure:
            sys.exit(f"subscription refused: {item}")


def main(subscription: str, addresses: list[str]) -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopping.set())
    for address in itertools.cycle(addresses):
        try:
            serve(subscription, address)
        except OSError as error:
            log.warning("connecting to %s: %s", address, error)
        if stopping.is_set():
            return
        time.sleep(1)


if __name__ == "__main__":
    if len(sys.argv) < 3 or not all(":" in address for address in sys.argv[2:]):
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    main(sys.argv[1], sys.argv[2:])
