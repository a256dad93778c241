"""The pika workers of a trial, which do not read their sockets during a task.

The first arguments are the queue, the file of the certificate authority, the prefetch count and the brokers' URLs.
deployProgram in trial_drivers.go describes the last arguments and the output.
"""

import itertools
import os
import ssl
import sys
import threading

import pika

RETRY_SECONDS = 0.25

stopping = threading.Event()


def say(line: str, stream=sys.stdout) -> None:
    os.write(stream.fileno(), f"{line}\n".encode())


def work(worker: int, queue: str, prefetch: int, brokers: list[pika.URLParameters], task_seconds: int) -> None:
    for broker in itertools.cycle(brokers):
        try:
            connection = pika.BlockingConnection(broker)
            channel = connection.channel()
            channel.basic_qos(prefetch_count=prefetch)
            for delivery, _, body in channel.consume(queue, inactivity_timeout=1):
                if delivery:
                    say(f"received {worker} {body[:20].split()[0].decode()}")
                    if task_seconds:
                        stopping.wait(task_seconds)
                        task_seconds = 0
                        say(f"worked {worker}")
                    channel.basic_ack(delivery.delivery_tag)
                if stopping.is_set():
                    connection.close()
                    return
        except (pika.exceptions.AMQPError, OSError) as error:
            say(f"Disconnected: {error!r}", sys.stderr)
        if stopping.wait(RETRY_SECONDS):
            return


def crash(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    queue, authority, prefetch, *urls, workers, task_seconds = sys.argv[1:]
    brokers = [pika.URLParameters(url) for url in urls]
    for broker in brokers:
        if broker.ssl_options:
            broker.ssl_options = pika.SSLOptions(ssl.create_default_context(cafile=authority))
    threading.excepthook = crash
    say("ready")
    for worker in range(int(workers)):
        threading.Thread(target=work, args=(worker, queue, int(prefetch), brokers, int(task_seconds))).start()
    sys.stdin.read()
    stopping.set()


main()
