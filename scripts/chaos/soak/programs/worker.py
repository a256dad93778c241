"""A blocking worker, which does not read its socket during a task. Its first task is long, and the others are short.

The arguments are the broker's URL, the file of its certificate authority, and the queue. It prints "received BODY".
"""

import ssl
import sys
import time

import pika

PREFETCH = 20
LONG_TASK_SECONDS = 40  # the heartbeat timeout is 60 s


def main() -> None:
    url, authority, queue = sys.argv[1:]
    parameters = pika.URLParameters(url)
    parameters.ssl_options = pika.SSLOptions(ssl.create_default_context(cafile=authority))
    seconds = LONG_TASK_SECONDS
    print("ready", flush=True)
    while True:
        channel = pika.BlockingConnection(parameters).channel()
        channel.basic_qos(prefetch_count=PREFETCH)
        try:
            for delivery, _, body in channel.consume(queue):
                print("received", body.decode().strip(), flush=True)
                time.sleep(seconds)
                seconds = 0
                channel.basic_ack(delivery.delivery_tag)
        except pika.exceptions.AMQPError as error:
            print(f"Disconnected: {error!r}", file=sys.stderr, flush=True)


main()
