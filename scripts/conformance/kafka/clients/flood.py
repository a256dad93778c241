"""Sends keyed records as fast as a client takes them, for at most a minute: flood.py CLIENT BROKERS TOPIC."""
import logging
import random
import sys
import time

VALUE: bytes = bytes(1024)
END: float = time.monotonic() + 60


def librdkafka(brokers: str, topic: str) -> None:
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    while time.monotonic() < END:
        try:
            producer.produce(topic, key=random.randbytes(10), value=VALUE)
        except BufferError:
            producer.poll(0.01)
        producer.poll(0)


def kafka_python(brokers: str, topic: str) -> None:
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=brokers.split(","), acks="all")
    while time.monotonic() < END:
        producer.send(topic, key=random.randbytes(10), value=VALUE)


logging.basicConfig(level=logging.INFO)
{"librdkafka": librdkafka, "kafka-python": kafka_python}[sys.argv[1]](*sys.argv[2:])
