"""The stomp.py writer or readers of a trial. trial_programs.go describes the arguments and the output.

The library does not reconnect, so each client does.
"""

import contextlib
import itertools
import os
import queue
import sys
import threading

import stomp

RETRY_SECONDS = 0.25
# With TLS, the library notices that a connection has ended only when it writes.
HEARTBEATS_MS = (4000, 0)
CONNECTION_ERRORS = (stomp.exception.StompException, OSError)

stopping = threading.Event()


def say(line: str, stream=sys.stdout) -> None:
    os.write(stream.fileno(), f"{line}\n".encode())


class Session(stomp.ConnectionListener):
    """One connection. The library calls the on_ methods in a thread of its own."""

    def __init__(self, broker: tuple[str, int], authority: str) -> None:
        self.ended = threading.Event()
        self.established = False
        self.connection = stomp.Connection12([broker], reconnect_attempts_max=1, auto_decode=False,
                                             heartbeats=HEARTBEATS_MS)
        if authority:
            self.connection.set_ssl([broker], ca_certs=authority)
        self.connection.set_listener("", self)

    def on_connected(self, _: stomp.utils.Frame) -> None:
        self.established = True

    def on_error(self, frame: stomp.utils.Frame) -> None:
        say(f"ERROR {frame.headers.get('message')}")

    def on_disconnected(self) -> None:
        if self.established and not stopping.is_set() and not self.ended.is_set():
            say("Disconnected", sys.stderr)
        self.ended.set()


class Writer(Session):
    def __init__(self, broker: tuple[str, int], authority: str) -> None:
        self.lock = threading.Lock()
        self.pending: set[str] = set()  # the numbers of the messages that have no outcome
        super().__init__(broker, authority)

    def send(self, destination: str, number: str, body: bytes) -> None:
        with self.lock:
            self.pending.add(number)
        try:
            self.connection.send(destination, body, persistent="true", receipt=number)
        except CONNECTION_ERRORS:
            self.on_disconnected()
        if self.ended.is_set():  # it may have ended before the number was pending
            self.on_disconnected()

    def settle(self, number: str, line: str) -> None:
        with self.lock:
            if number in self.pending:
                self.pending.remove(number)
                say(line)

    def on_receipt(self, frame: stomp.utils.Frame) -> None:
        number = frame.headers["receipt-id"]
        self.settle(number, f"sent {number}")

    def on_error(self, frame: stomp.utils.Frame) -> None:
        number = frame.headers.get("receipt-id")
        if number is None:
            super().on_error(frame)
        else:
            self.settle(number, f"failed {number} {frame.headers.get('message')}")

    def on_disconnected(self) -> None:
        super().on_disconnected()
        with self.lock:
            for number in self.pending:
                say(f"failed {number} the connection has ended")
            self.pending.clear()


class Reader(Session):
    """Leaves the messages to another thread. With TLS, the library's thread deadlocks if it sends many frames."""

    def __init__(self, broker: tuple[str, int], authority: str) -> None:
        self.messages: queue.SimpleQueue[stomp.utils.Frame] = queue.SimpleQueue()
        super().__init__(broker, authority)

    def on_message(self, frame: stomp.utils.Frame) -> None:
        self.messages.put(frame)


def sessions(kind: type[Session], brokers: list[tuple[str, int]], authority: str, user: str, password: str):
    """Yields a session with one broker after the other, and skips those that refuse."""
    for broker in itertools.cycle(brokers):
        session = kind(broker, authority)
        try:
            session.connection.connect(user, password)
        except CONNECTION_ERRORS as error:
            say(f"connecting: {error!r}")
        else:
            while not session.established and not session.ended.wait(0.01):
                pass
            if session.established:
                yield session
        if stopping.wait(RETRY_SECONDS):
            return


def write(writers, destination: str) -> None:
    writer = next(writers)
    say("ready")
    for line in sys.stdin.buffer:
        number, body = line.rstrip(b"\n").split(b" ", 1)
        if writer.ended.is_set():
            writer = next(writers)
        writer.send(destination, number.decode(), body)


def consume(readers, destination: str, prefetch: int, reader: int, task_seconds: int) -> None:
    for session in readers:
        with contextlib.suppress(*CONNECTION_ERRORS):  # on_disconnected reports it
            session.connection.subscribe(destination, "0", "client-individual", {"activemq.prefetchSize": prefetch})
            while not session.ended.is_set() and not stopping.is_set():
                try:
                    frame = session.messages.get(timeout=RETRY_SECONDS)
                except queue.Empty:
                    continue
                say(f"received {reader} {frame.body[:20].split()[0].decode()}")
                if task_seconds:
                    stopping.wait(task_seconds)
                    task_seconds = 0
                    say(f"worked {reader}")
                session.connection.ack(frame.headers["ack"])
            session.connection.disconnect(receipt="end")


def crash(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    name, addresses, authority, user, password, role, *counts = sys.argv[1:]
    destination = f"/queue/{name}"
    brokers = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
    threading.excepthook = crash
    if role == "write":
        write(sessions(Writer, brokers, authority, user, password), destination)
        return
    prefetch, readers, task_seconds = map(int, counts)
    say("ready")
    for reader in range(readers):
        connections = sessions(Reader, brokers, authority, user, password)
        threading.Thread(target=consume, args=(connections, destination, prefetch, reader, task_seconds)).start()
    sys.stdin.read()
    stopping.set()


main()
