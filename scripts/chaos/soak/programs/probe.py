"""A producer and a group member. runProbeProgram in probe_kafka.go describes the input and the output."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def say(line: object) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def delivered(error: KafkaError | None, message: Message) -> None:
    say(error or f"acked {message.value().decode()}")


def serve_callbacks(producer: Producer) -> None:
    while True:
        producer.poll(1)


def consume(topic: str, settings: dict[str, str]) -> None:
    consumer = Consumer({**settings, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while True:
        messages = consumer.consume(1000, 0.25)
        for message in messages:
            say(message.error() or f"received {message.value().decode()} {message.offset()}")
        if messages:
            try:
                consumer.commit(asynchronous=False)
                say("committed")
            except KafkaException as error:
                say(error)


def main() -> None:
    topic = sys.argv[1]
    settings = dict(setting.split("=", 1) for setting in sys.argv[2:])
    producer = Producer({**settings, "enable.idempotence": True})
    threading.Thread(target=serve_callbacks, args=(producer,), daemon=True).start()
    threading.Thread(target=consume, args=(topic, settings), daemon=True).start()
    for line in sys.stdin:
        partition, body = line.split()
        producer.produce(topic, body, partition=int(partition), on_delivery=delivered)


main()
