"""Evaluates Python expressions that call confluent-kafka, and remembers which methods they have called."""
import json
import re
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any

import confluent_kafka
from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition, admin

from results import tree
from with_confluent import CONSUMER_DEFAULTS, poll_until, take

CALLED: set[str] = set()


class Watched:
    """Stands in for a client."""

    def __init__(self, client: Any) -> None:
        self.client = client

    def __getattr__(self, name: str) -> Any:
        CALLED.add(f"{type(self.client).__name__}.{name}")
        return getattr(self.client, name)

    def release(self) -> None:
        if isinstance(self.client, (Consumer, ShareConsumer)):
            with suppress(RuntimeError):  # The scenario has closed it.
                self.client.close()
        self.client = None


class Expressions:
    def __init__(self, brokers: str, opened: ExitStack) -> None:
        self.brokers = brokers
        self.opened = opened
        self.calls: list[Any] = []
        self.names = vars(confluent_kafka) | vars(admin) | {
            "producer": partial(self.open, Producer, {}), "consumer": partial(self.open, Consumer, CONSUMER_DEFAULTS),
            "share_consumer": partial(self.open, ShareConsumer, {}),
            "admin": partial(self.open, admin.AdminClient, {}, {}),
            "tp": TopicPartition, "take": take, "callback": self.callback, "called": self.called,
        }

    def open(self, kind: type, defaults: dict[str, Any], settings: dict[str, Any]) -> Watched:
        client = Watched(kind({"bootstrap.servers": self.brokers} | defaults | settings))
        self.opened.callback(client.release)
        return client

    def callback(self, *args: Any) -> None:
        self.calls.append(tree([arg for arg in args if not isinstance(arg, Consumer)]))

    def called(self, client: Watched | None = None) -> list[Any]:
        """Returns the calls of the callback since the last time. With a client, it polls until there is one."""
        if client is not None:
            poll_until(client, lambda _: bool(self.calls))
        calls = self.calls
        self.calls = []
        return calls

    def eval(self, text: str) -> list[str]:
        run = exec if re.match(r"\w+=", text) else eval
        return [json.dumps(tree(run(text, self.names)))]

    def uncalled(self) -> list[str]:
        kinds = (Producer, Consumer, ShareConsumer, admin.AdminClient)
        return sorted({f"{k.__name__}.{name}" for k in kinds for name in dir(k) if not name.startswith("_")} - CALLED)
