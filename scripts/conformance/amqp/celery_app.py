"""Runs Celery tasks while brokers fail. Prints "ready", and checks the outcome when standard input closes."""

import os
import pathlib
import select
import subprocess
import sys
import time
from collections.abc import Callable

from celery import Celery

app = Celery("celery_app", broker=os.environ["AMQP_URL"], backend="rpc://")
app.conf.update(task_acks_late=True, broker_transport_options={"confirm_publish": True})
DONE = pathlib.Path(os.environ["WORK_DIR"], "done")


@app.task
def add(a: int, b: int) -> int:
    return a + b


@app.task(ignore_result=True)
def record(number: int) -> None:
    with DONE.open("a") as file:
        file.write(f"{number}\n")


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


def check_features() -> None:
    wait_for("the worker's reply to ping", lambda: app.control.ping(limit=1))
    assert "celery_app.add" in app.control.inspect(timeout=30, limit=1).registered()["worker@test"]
    assert [add.delay(i, 1).get(timeout=30) for i in range(20)] == list(range(1, 21))
    began = time.monotonic()
    assert add.apply_async((2, 3), countdown=1).get(timeout=30) == 5
    assert time.monotonic() - began >= 1, "the countdown ended early"
    for _ in range(30):  # more than the worker prefetches, so it has to raise its limit
        add.apply_async((0, 0), countdown=3600, ignore_result=True)
    assert add.delay(3, 4).get(timeout=30) == 7


def main() -> None:
    DONE.touch()
    command = [sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-c", "2", "-n", "worker@test", "-E"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr) as worker:
        try:
            check_features()
            print("ready", flush=True)
            sent = 0
            while not select.select([sys.stdin], [], [], 0.01)[0]:
                record.apply_async((sent,), countdown=1 if sent % 10 == 0 else None)
                sent += 1
            wait_for(f"all {sent} tasks", lambda: set(map(int, DONE.read_text().split())) == set(range(sent)))
            # Idle connections in this process's pools are dead by now, so a new client checks the surviving worker.
            subprocess.run([sys.executable, "-c", "import celery_app; celery_app.check_features()"], check=True)
            print(f"{sent} confirmed tasks ran")
        finally:
            worker.terminate()


if __name__ == "__main__":
    main()
