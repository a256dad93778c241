"""Records as the drivers' protocol writes them."""
from typing import Any

PATIENCE = 60  # seconds


def parse(text: str, timestamp_name: str = "timestamp_ms") -> dict[str, Any]:
    """Returns the keyword arguments of a send."""
    partition, _, timestamp, key, value, headers = text.split("|")
    pairs = [header.split(":") for header in headers.split(",") if header]
    return {"partition": int(partition), timestamp_name: int(timestamp), "headers": [(k, v.encode()) for k, v in pairs],
            "key": None if key == "~" else key.encode(), "value": None if value == "~" else value.encode()}


def show_fields(partition: int, offset: int, timestamp: int, key: bytes | None, value: bytes | None,
                headers: list[tuple[str, bytes]] | None) -> str:
    body = "|".join("~" if field is None else field.decode() for field in (key, value))
    return f"{partition}|{offset}|{timestamp}|{body}|" + ",".join(f"{k}:{v.decode()}" for k, v in headers or [])


def show(r: Any) -> str:
    """Shows a record of kafka-python or aiokafka."""
    return show_fields(r.partition, r.offset, r.timestamp, r.key, r.value, r.headers)
