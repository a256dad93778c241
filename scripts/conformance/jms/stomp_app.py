"""Uses stomp.py with each protocol version, and over WebSocket. The argument is HOST:PORT."""

import queue
import sys
import threading

import stomp
from stomp.adapter.ws import WSStompConnection

HOST, PORT = sys.argv[1].rsplit(":", 1)
TIMEOUT = 60


class Client(stomp.ConnectionListener):
    def __init__(self, factory, client_id=""):
        self.messages, self.receipts, self.errors = queue.Queue(), queue.Queue(), queue.Queue()
        self.closed = threading.Event()
        options = {} if factory is stomp.Connection10 else {"heartbeats": (5000, 5000)}
        self.conn = factory([(HOST, int(PORT))], auto_decode=False, **options)
        self.conn.set_listener("test", self)
        self.conn.connect("guest", "guest", wait=True, headers={"client-id": client_id})

    def on_message(self, frame):
        self.messages.put(frame)

    def on_receipt(self, frame):
        self.receipts.put(frame)

    def on_error(self, frame):
        self.errors.put(frame)

    def on_disconnected(self):
        self.closed.set()

    def do(self, method, *args, **headers):
        getattr(self.conn, method)(*args, receipt=method, **headers)
        assert self.receipts.get(timeout=TIMEOUT).headers["receipt-id"] == method

    def expect(self, body):
        frame = self.messages.get(timeout=TIMEOUT)
        assert frame.body == body, str(frame)[:500]
        return frame.headers

    def settle(self, method, headers, **options):
        ids = [headers.get("ack", headers["message-id"])]
        if self.conn.version == "1.1":
            ids.append(headers["subscription"])
        self.do(method, *ids, **options)


def run(factory):
    name = factory.__name__
    work, topic = "/queue/" + name, "/topic/" + name
    durable = {"activemq.subscriptionName": "results"}
    a, b = Client(factory, name), Client(factory)
    a.do("subscribe", topic + ".>", "results", **durable)
    a.do("disconnect")

    body = b"a\0b" * 30000
    b.do("send", work, "skipped", kind="other")
    b.do("send", work, body, kind="a:b")
    b.do("subscribe", work, "work", ack="client", selector="kind = 'a:b'")
    headers = b.expect(body)
    assert headers["kind"] == "a:b", headers
    for end in "abort", "commit":
        transaction = b.conn.begin()
        b.settle("ack", headers, transaction=transaction)
        b.conn.send(topic + ".done", end, transaction=transaction)
        b.do(end, transaction)
    b.do("disconnect")

    a = Client(factory, name)
    a.do("subscribe", topic + ".>", "results", **durable)
    a.expect(b"commit")
    a.do("send", work, "last")
    a.do("subscribe", work, "work", ack="client-individual")
    a.expect(b"skipped")
    headers = a.expect(b"last")
    if a.conn.version != "1.0":
        a.settle("nack", headers)
        a.do("subscribe", "/queue/ActiveMQ.DLQ", "dead")
        a.expect(b"last")

    # The connection outlasts a reply to a client that has left, and a refused subscription.
    a.conn.send("/remote-temp-queue/gone", "")
    assert "does not exist" in a.errors.get(timeout=TIMEOUT).headers["message"]
    a.conn.subscribe(work, id="invalid", selector="kind =")
    assert "selector" in a.errors.get(timeout=TIMEOUT).headers["message"]
    a.do("send", work, "after the errors")
    a.expect(b"after the errors")

    # Any other refused message without a receipt closes it.
    a.conn.send("/amq/queue/missing", "")
    assert "does not exist" in a.errors.get(timeout=TIMEOUT).headers["message"]
    assert a.closed.wait(TIMEOUT)
    b = Client(factory)
    b.do("subscribe", work, "work")
    assert b.expect(b"skipped")["redelivered"] == "true"
    b.do("disconnect")
    print(name, "passed")


for connection in stomp.Connection10, stomp.Connection11, stomp.Connection12, WSStompConnection:
    run(connection)
