"""The librdkafka readers of a trial. deployProgram in trial_drivers.go describes the last arguments and the output."""

import os
import sys
import threading

from confluent_kafka import Consumer

stopping = threading.Event()


def say(line: object) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def consume(reader: int, topic: str, settings: dict[str, str], task_seconds: int) -> None:
    # By default, close() commits the offset of a prefetched transaction marker, and so skips records. It does on Kafka too.
    has_markers = settings.get("isolation.level") == "read_committed"
    consumer = Consumer({**settings, "group.id": f"{topic}-{reader}", "auto.offset.reset": "earliest",
                         "enable.auto.offset.store": not has_markers})
    consumer.subscribe([topic])
    while not stopping.is_set():
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            say(message.error())
            continue
        if has_markers:
            consumer.store_offsets(message)
        label = message.value()[:20].split()[0].decode()
        say(f"received {reader} {label} {message.partition()}@{message.offset()}")
        if task_seconds:
            stopping.wait(task_seconds)
            task_seconds = 0
            say(f"worked {reader}")
    consumer.close()


def crash(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    topic, *pairs, readers, task_seconds = sys.argv[1:]
    settings = dict(pair.split("=", 1) for pair in pairs)
    threading.excepthook = crash
    say("ready")
    for reader in range(int(readers)):
        threading.Thread(target=consume, args=(reader, topic, settings, int(task_seconds))).start()
    sys.stdin.read()
    stopping.set()


main()
