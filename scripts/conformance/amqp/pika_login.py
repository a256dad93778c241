"""Logs in without TLS, and sends a message to itself. Arguments: ADDRESS USER PASSWORD."""
import sys

import pika

address, user, password = sys.argv[1:]
try:
    connection = pika.BlockingConnection(pika.URLParameters(f"amqp://{user}:{password}@{address}"))
except pika.exceptions.ProbableAuthenticationError as error:
    assert "ACCESS_REFUSED" in str(error), error
    print("refused")
    sys.exit()
with connection:
    channel = connection.channel()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", b"received")
    _, _, body = next(channel.consume("jobs", auto_ack=True))
    print(body.decode())
