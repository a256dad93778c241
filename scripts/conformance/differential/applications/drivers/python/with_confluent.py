"""The verbs in confluent-kafka."""
import queue
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Messages, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from records import PATIENCE, parse
from results import error, message

CONSUMER_DEFAULTS = {"auto.offset.reset": "earliest", "enable.auto.commit": "false"}


def poll_until(client: Any, done: Callable[[list[Message]], bool]) -> list[Message]:
    messages: list[Message] = []
    deadline = time.monotonic() + PATIENCE
    while not done(messages):
        if time.monotonic() > deadline:
            raise TimeoutError
        polled = client.poll(0.1)
        if isinstance(polled, Message):
            messages.append(polled)
        elif isinstance(polled, (list, Messages)):
            messages.extend(polled)
    return messages


def take(consumer: Any, count: int) -> list[Message]:
    return poll_until(consumer, lambda messages: len(messages) >= count)


class Member(threading.Thread):
    """A member of a group, which polls and commits until it is closed."""

    def __init__(self, subscription: str, settings: dict[str, str]) -> None:
        super().__init__()
        self.consumer = Consumer(settings)
        self.consumer.subscribe([subscription])
        self.commits = settings["enable.auto.commit"] == "false"
        self.received: queue.Queue[str] = queue.Queue()
        self.assignment = ""
        self.closing = False

    def run(self) -> None:
        uncommitted = False
        while not self.closing:
            m = self.consumer.poll(0.1)
            if m is not None:
                self.received.put(message(m))
                uncommitted = self.commits
            elif uncommitted:
                with suppress(KafkaException):  # The group may be rebalancing.
                    uncommitted = any(p.error for p in self.consumer.commit(asynchronous=False))
            self.assignment = " ".join(str(p.partition) for p in self.consumer.assignment())
        self.consumer.close()

    def close(self) -> None:
        self.closing = True
        self.join()


class Confluent:
    def __init__(self, brokers: str, opened: ExitStack) -> None:
        self.brokers = brokers
        self.opened = opened
        self.producers: dict[str, Producer] = {}
        self.members: dict[str, Member] = {}
        self.outcomes: list[int | str] = []
        opened.callback(self.producers.clear)

    def settings(self, *words: str) -> dict[str, str]:
        return {"bootstrap.servers": self.brokers} | dict(word.split("=", 1) for word in words)

    def producer(self, name: str, *words: str) -> None:
        settings = self.settings(*words)
        self.producers[name] = Producer(settings)
        if "transactional.id" in settings:
            self.producers[name].init_transactions(PATIENCE)

    def send(self, name: str, topic: str, *records: str) -> None:
        outcomes = self.outcomes

        def delivered(i: int, failure: KafkaError | None, m: Message) -> None:
            offset = -1 if m.offset() is None else m.offset()
            outcomes[i] = error(failure) if failure else offset

        for text in records:
            report = partial(delivered, len(outcomes))
            outcomes.append("error no report")
            self.producers[name].produce(topic, **parse(text, "timestamp"), on_delivery=report)

    def flush(self, name: str) -> list[int | str]:
        outcomes = self.outcomes
        self.outcomes = []
        self.producers[name].flush(PATIENCE)
        return outcomes

    def begin(self, name: str) -> None:
        self.producers[name].begin_transaction()

    def end(self, name: str, ending: str) -> None:
        getattr(self.producers[name], ending + "_transaction")(PATIENCE)

    def join(self, name: str, topic: str, by: str, *words: str) -> None:
        member = Member(topic if by == "name" else f"^{topic}.*", CONSUMER_DEFAULTS | self.settings(*words))
        member.start()
        self.opened.callback(member.close)
        self.members[name] = member

    def leave(self, name: str) -> None:
        self.members[name].close()

    def report(self, name: str) -> list[str]:
        member = self.members[name]
        return ["assigned " + member.assignment] + [member.received.get() for _ in range(member.received.qsize())]

    def write(self, topic: str, codec: str, ending: str, *records: str) -> list[int | str]:
        mode = "enable.idempotence=true" if ending == "plain" else "transactional.id=" + topic
        self.producer(topic, "compression.type=" + codec, mode)
        if ending != "plain":
            self.begin(topic)
        self.send(topic, topic, *records)
        outcomes = self.flush(topic)
        if ending != "plain":
            self.end(topic, ending)
        return outcomes

    def consumer(self, group: str) -> closing[Consumer]:
        return closing(Consumer(CONSUMER_DEFAULTS | self.settings("group.id=" + group)))

    def read(self, topic: str, start: str, count: str) -> list[str]:
        with self.consumer(topic) as c:
            c.assign([TopicPartition(topic, 0, int(start))])
            return [message(m) for m in take(c, int(count))]

    def bounds(self, topic: str) -> tuple[int, int]:
        with self.consumer(topic) as c:
            return c.get_watermark_offsets(TopicPartition(topic, 0), PATIENCE)

    def resume(self, topic: str) -> list[str]:
        with self.consumer(topic) as c:
            c.subscribe([topic])
            [m] = take(c, 1)
            c.commit(m, asynchronous=False)
            return [message(m)]

    def commit(self, topic: str, offset: str, metadata: str) -> None:
        with self.consumer(topic) as c:
            c.commit(offsets=[TopicPartition(topic, 0, int(offset), metadata)], asynchronous=False)

    def committed(self, topic: str) -> tuple[int, str]:
        with self.consumer(topic) as c:
            [found] = c.committed([TopicPartition(topic, 0)], PATIENCE)
            return max(found.offset, -1), found.metadata or ""

    def configure(self, topic: str, name: str, value: str) -> None:
        admin = AdminClient(self.settings())
        change = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", topic, incremental_configs=[change])
        admin.incremental_alter_configs([resource])[resource].result()

    def setting(self, topic: str, name: str) -> list[str]:
        admin = AdminClient(self.settings())
        resource = ConfigResource("topic", topic)
        return [admin.describe_configs([resource])[resource].result()[name].value]
