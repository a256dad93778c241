"""The stomp.py writer or readers of a trial. trial_programs.go describes the arguments and the output.

The library does not reconnect, so each client does. A reader does not read its socket during a task.
"""

import contextlib
import itertools
import os
import sys
import threading

import stomp

RETRY_SECONDS = 0.25
CONNECTION_ERRORS = (stomp.exception.StompException, OSError)

stopping = threading.Event()


def say(line: str, stream=sys.stdout) -> None:
    os.write(stream.fileno(), f"{line}\n".encode())


class Session(stomp.ConnectionListener):
    """One connection. The library calls the on_ methods in a thread of its own."""

    def __init__(self, broker: tuple[str, int], authority: str) -> None:
        self.ended = threading.Event()
        self.established = False
        self.connection = stomp.Connection12([broker], reconnect_attempts_max=1, auto_decode=False)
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
    def __init__(self, broker: tuple[str, int], authority: str, reader: int, tasks: list[int]) -> None:
        self.reader, self.tasks = reader, tasks
        self.handling = threading.Lock()
        super().__init__(broker, authority)

    def on_message(self, frame: stomp.utils.Frame) -> None:
        with self.handling:
            if stopping.is_set():
                return
            say(f"received {self.reader} {frame.body[:20].split()[0].decode()}")
            if self.tasks:
                stopping.wait(self.tasks.pop())
                say(f"worked {self.reader}")
            with contextlib.suppress(*CONNECTION_ERRORS):  # on_disconnected reports it
                self.connection.ack(frame.headers["ack"])


def sessions(create, brokers: list[tuple[str, int]], user: str, password: str):
    """Yields a session with one broker after the other, and skips those that refuse."""
    for broker in itertools.cycle(brokers):
        session = create(broker)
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


def consume(readers, destination: str, prefetch: int) -> None:
    for reader in readers:
        with contextlib.suppress(*CONNECTION_ERRORS):  # on_disconnected reports it
            reader.connection.subscribe(destination, "0", "client-individual", {"activemq.prefetchSize": prefetch})
            while not reader.ended.wait(RETRY_SECONDS) and not stopping.is_set():
                pass
            if not reader.ended.is_set():
                with reader.handling:  # the last acknowledgement goes first
                    pass
                reader.connection.disconnect(receipt="end")
                reader.ended.wait()


def crash(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    queue, addresses, authority, user, password, role, *counts = sys.argv[1:]
    destination = f"/queue/{queue}"
    brokers = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
    threading.excepthook = crash
    if role == "write":
        write(sessions(lambda broker: Writer(broker, authority), brokers, user, password), destination)
        return
    prefetch, readers, task_seconds = map(int, counts)

    def run(reader: int) -> None:
        tasks = [task_seconds] if task_seconds else []  # shared by the reader's sessions
        create = lambda broker: Reader(broker, authority, reader, tasks)
        consume(sessions(create, brokers, user, password), destination, prefetch)

    say("ready")
    for reader in range(readers):
        threading.Thread(target=run, args=(reader,)).start()
    sys.stdin.read()
    stopping.set()


main()
