"""Runs a Celery worker on SQS, and has it do ten tasks, one of them with a countdown."""

import time

from celery import Celery
from celery.contrib.testing.worker import start_worker

app = Celery("conformance", broker="sqs://")
app.conf.update(broker_transport_options={"wait_time_seconds": 2, "region": "eu-central-1"}, task_default_queue="celery-py")
done = []


@app.task
def square(n):
    done.append(n * n)


with start_worker(app, perform_ping_check=False, pool="solo"):
    for n in range(9):
        square.delay(n)
    square.apply_async((9,), countdown=2)
    end = time.monotonic() + 60
    while len(done) < 10:
        assert time.monotonic() < end, done
        time.sleep(0.05)
assert sorted(done) == [n * n for n in range(10)], done
