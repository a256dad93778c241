"""Turns what a call of confluent-kafka returns into dictionaries, lists and plain values."""
import enum
import sys
from concurrent.futures import Future
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, Messages, Node, TopicPartition, Uuid
from confluent_kafka.admin import BrokerMetadata

from records import PATIENCE, show_fields


def error(e: Any) -> str:
    if isinstance(e, (SyntaxError, NameError, TypeError, AttributeError)):
        return f"mistake {e!r}"
    print(repr(e), file=sys.stderr)  # The wording is not compared, but helps to understand a difference.
    if isinstance(e, KafkaException):
        e = e.args[0]
    return "error " + (e.name() if isinstance(e, KafkaError) else type(e).__name__)


def message(m: Message) -> str:
    if m.error():
        return error(m.error())
    return show_fields(m.partition(), m.offset(), m.timestamp()[1], m.key(), m.value(), m.headers())


def key(value: Any) -> str:
    return f"{value.topic}-{value.partition}" if isinstance(value, TopicPartition) else str(value)


def tree(value: Any) -> Any:
    match value:
        case enum.Enum():
            return value.name
        case None | int() | float() | str():
            return value
        case bytes():
            return "bytes" if value else ""
        case Exception() | KafkaError():
            return error(value)
        case Future():
            return tree(value.exception(PATIENCE) or value.result())
        case Message():
            return message(value)
        case Node() | BrokerMetadata():
            return "broker" if value.host else "nobody"
        case Uuid():
            return "id" if value.get_most_significant_bits() else "zero"
        case dict():
            return {key(k): tree(v) for k, v in value.items()}
        case tuple():
            return tree(dict(enumerate(value)))
        case list() | set() | frozenset() | Messages():
            return [tree(item) for item in value]
    # The fields orig_broker_* only tell which connection the client has happened to use.
    fields = {name: getattr(value, name) for name in dir(value) if not name.startswith(("_", "orig_broker"))}
    return {name: tree(field) for name, field in fields.items() if not callable(field)}
