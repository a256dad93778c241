"""The Pulsar writer or readers of a trial. trial_programs.go describes the arguments and the output.

The readers share a subscription. If the cluster has lost it, they get a new one that skips the backlog.
"""

import functools
import os
import sys
import threading

import pulsar

stopping = threading.Event()


def say(line: object) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def connect(brokers: str, authority: str, user: str, password: str) -> pulsar.Client:
    logger = pulsar.FileLogger(pulsar.LoggerLevel.Info, "/dev/stderr")
    if not authority:
        return pulsar.Client(f"pulsar://{brokers}", logger=logger)
    return pulsar.Client(f"pulsar+ssl://{brokers}", logger=logger, tls_trust_certs_file_path=authority,
                         authentication=pulsar.AuthenticationToken(f"{user}:{password}"))


def report(number: str, result: pulsar.Result, _: pulsar.MessageId) -> None:
    say(f"sent {number}" if result == pulsar.Result.Ok else f"failed {number} {result}")


def write(client: pulsar.Client, topic: str) -> None:
    producer = client.create_producer(topic)
    say("ready")
    for line in sys.stdin.buffer:
        number, body = line.rstrip(b"\n").split(b" ", 1)
        producer.send_async(body, functools.partial(report, number.decode()))
    client.close()


def consume(client: pulsar.Client, topic: str, prefetch: int, reader: int, task_seconds: int) -> None:
    consumer = client.subscribe(topic, topic, consumer_type=pulsar.ConsumerType.Shared, receiver_queue_size=prefetch)
    while not stopping.is_set():
        try:
            message = consumer.receive(timeout_millis=1000)
        except pulsar.Timeout:
            continue
        say(f"received {reader} {message.data()[:20].split()[0].decode()} {message.message_id()}")
        if task_seconds:
            stopping.wait(task_seconds)
            task_seconds = 0
            say(f"worked {reader}")
        try:
            consumer.acknowledge(message)
        except pulsar.PulsarException as error:
            say(repr(error))
    consumer.close()
    client.close()


def crash(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    topic, brokers, authority, user, password, role, *counts = sys.argv[1:]
    new_client = functools.partial(connect, brokers, authority, user, password)
    if role == "write":
        write(new_client(), topic)
        return
    prefetch, readers, task_seconds = map(int, counts)
    threading.excepthook = crash
    say("ready")
    for reader in range(readers):
        threading.Thread(target=consume, args=(new_client(), topic, prefetch, reader, task_seconds)).start()
    sys.stdin.read()
    stopping.set()


main()
