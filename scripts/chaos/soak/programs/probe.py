"""A producer and a group member. programProbe in probe_kafka.go describes the input and the output."""

import logging
import os
import re
import sys
import threading
from collections.abc import Iterable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

OVERSIZED = b"oversized".ljust(999_000)
# The topic accepts this record, but the batch of the oversized one has no room for it.
VALID = b"aborted".ljust(2000)


class GapWatcher(logging.Handler):
    """Reads from the producer's debug log whether the leader has answered a batch behind the refused one.

    Only such an answer can tell librdkafka of the gap in its sequence numbers. The batch is not always sent in time.
    """

    unanswered = False

    def emit(self, record: logging.LogRecord) -> None:
        line = record.getMessage()
        if record.levelno > logging.DEBUG:
            print(line, file=sys.stderr)
        elif re.search("encountered error: Broker: (?!Not leader|Request timed out)", line):
            self.unanswered = "too large" in line

    def settings(self) -> dict[str, object]:
        logger = logging.Logger("producer")
        logger.addHandler(self)
        return {"debug": "msg", "logger": logger}


gap = GapWatcher()
stopping = threading.Event()


def say(line: object) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def report(body: str, error: object) -> None:
    say(f"failed {body} {error}" if error else f"acked {body}")


def expect_refusal(error: KafkaError | None, _: Message) -> None:
    if not error or error.code() != KafkaError.MSG_SIZE_TOO_LARGE:
        say(f"the result of an oversized record is {error}")


def serve_callbacks(producer: Producer) -> None:
    while not stopping.is_set():
        producer.poll(0.25)


def send(producer: Producer, topic: str, partition: int, body: str) -> None:
    if body != "oversized":
        producer.produce(topic, body, partition=partition, on_delivery=lambda error, _: report(body, error))
        return
    # A valid record in the same batch would be refused too.
    producer.flush()
    producer.produce(topic, OVERSIZED, partition=partition, on_delivery=expect_refusal)
    producer.flush()


def send_refused_transaction(producer: Producer, topic: str, partition: int) -> bool:
    """Sends a valid batch behind the refused one, and returns whether it remained unanswered."""
    results = []
    producer.produce(topic, OVERSIZED, partition=partition, on_delivery=lambda *result: results.append(result))
    try:
        producer.produce(topic, VALID, partition=partition)
    except KafkaException as failure:
        if failure.args[0].code() != KafkaError._STATE:  # the refusal has arrived already
            raise
    while not results:
        producer.flush(0.1)
    expect_refusal(*results[0])
    producer.flush(0.5)  # for the answer to the valid batch, which is either in flight or never sent
    return gap.unanswered


def transact(producer: Producer, topic: str, records: Iterable[tuple[int, str]]) -> None:
    lone_refusal = False
    for partition, body in records:
        producer.begin_transaction()
        if body == "oversized":
            lone_refusal = send_refused_transaction(producer, topic, partition)
            producer.abort_transaction()
            continue
        try:
            producer.produce(topic, body, partition=partition)
            producer.commit_transaction()
            report(body, None)
        except KafkaException as error:
            report(body, f"after a lone refusal: {error}" if lone_refusal else error)
            producer.abort_transaction()
        lone_refusal = False


def consume(topic: str, settings: dict[str, str]) -> None:
    consumer = Consumer({**settings, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while not stopping.is_set():
        message = consumer.poll(0.25)
        if message is None:
            continue
        while message is not None:
            say(message.error() or f"received {message.value().decode().strip()} {message.offset()}")
            message = consumer.poll(0)
        try:
            consumer.commit(asynchronous=False)
            say("committed")
        except KafkaException as error:
            if error.args[0].code() != KafkaError._NO_OFFSET:  # an automatic commit came first
                say(error)
    consumer.close()


def main() -> None:
    topic = sys.argv[1]
    settings = dict(setting.split("=", 1) for setting in sys.argv[2:])
    transactional_id = settings.pop("transactional.id", None)
    threads = [threading.Thread(target=consume, args=(topic, settings), daemon=True)]
    if transactional_id:
        producer = Producer({**settings, **gap.settings(), "transactional.id": transactional_id})
        producer.init_transactions()
    else:
        producer = Producer({**settings, "enable.idempotence": True})
        threads.append(threading.Thread(target=serve_callbacks, args=(producer,), daemon=True))
    for thread in threads:
        thread.start()
    say("ready")
    records = ((int(partition), body) for partition, body in map(str.split, sys.stdin))
    if transactional_id:
        transact(producer, topic, records)
    else:
        for partition, body in records:
            send(producer, topic, partition, body)
    stopping.set()
    for thread in threads:
        thread.join()
    producer.flush()


main()
