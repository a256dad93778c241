"""A producer and a group member. programProbe in probe_kafka.go describes the input and the output."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

OVERSIZED = b"oversized".ljust(800_000)
# The topic accepts this record, but no batch has room for two.
LARGE = b"aborted".ljust(600_000)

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


def send_refused_transaction(producer: Producer, topic: str, partition: int) -> None:
    """Valid batches are in flight behind the refused one."""
    results = []
    producer.produce(topic, OVERSIZED, partition=partition, on_delivery=lambda *result: results.append(result))
    try:
        for _ in range(2):
            producer.produce(topic, LARGE, partition=partition)
    except KafkaException as failure:
        if failure.args[0].code() != KafkaError._STATE:  # the refusal has arrived already
            raise
    while not results:
        producer.poll(0.1)
    expect_refusal(*results[0])
    producer.flush(0.5)  # for the answers to the batches in flight; the others are never sent


def transact(producer: Producer, topic: str, partition: int, body: str) -> None:
    producer.begin_transaction()
    if body == "oversized":
        send_refused_transaction(producer, topic, partition)
        producer.abort_transaction()
        return
    try:
        producer.produce(topic, body, partition=partition)
        producer.commit_transaction()
        report(body, None)
    except KafkaException as error:
        report(body, error)
        producer.abort_transaction()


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
    producer = Producer({**settings, "enable.idempotence": True})
    transactional = settings.pop("transactional.id", None)
    threads = [threading.Thread(target=consume, args=(topic, settings), daemon=True)]
    if transactional:
        producer.init_transactions()
    else:
        threads.append(threading.Thread(target=serve_callbacks, args=(producer,), daemon=True))
    for thread in threads:
        thread.start()
    say("ready")
    produce = transact if transactional else send
    for line in sys.stdin:
        partition, body = line.split()
        produce(producer, topic, int(partition), body)
    stopping.set()
    for thread in threads:
        thread.join()
    producer.flush()


main()
