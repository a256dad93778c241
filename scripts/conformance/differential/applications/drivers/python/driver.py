"""The driver of the Python libraries. ../../doc.go describes the protocol."""
import asyncio
import contextlib
import inspect
import socketserver
import sys

from expressions import Expressions
from results import error
from with_aiokafka import AioKafka
from with_confluent import Confluent
from with_kafka_python import KafkaPython


class Scenario(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        brokers = self.rfile.readline().decode().strip()
        with contextlib.ExitStack() as opened:
            libraries = {"python": Expressions(brokers, opened), "confluent": Confluent(brokers, opened),
                         "kafka-python": KafkaPython(brokers), "aiokafka": AioKafka(brokers)}
            for line in self.rfile:
                library, verb, *args = line.decode().rstrip("\n").split("\t")
                try:
                    words = getattr(libraries[library], verb)(*args)
                    if inspect.iscoroutine(words):
                        words = asyncio.run(words)
                except Exception as e:
                    words = [error(e)]
                self.wfile.write(("\t".join(map(str, words or [])) + "\n").encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 64


Server(("127.0.0.1", int(sys.argv[1])), Scenario).serve_forever()
