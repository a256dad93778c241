"""Google's client for Python: streaming pull, order, dead letters, seek, filters, and what errors look like."""

import datetime
import os
import queue
import time

import grpc
from google.api_core import exceptions
from google.cloud import pubsub_v1
from google.cloud.pubsub_v1 import types
from google.pubsub_v1.services.subscriber.transports import SubscriberGrpcTransport
from grpc_status import rpc_status

PROJECT = "conformance"
publisher = pubsub_v1.PublisherClient(publisher_options=types.PublisherOptions(enable_message_ordering=True))
subscriber = pubsub_v1.SubscriberClient()


def topic(name):
    path = publisher.topic_path(PROJECT, name)
    publisher.create_topic(request={"name": path})
    return path


def subscribe(topic, name, **settings):
    path = subscriber.subscription_path(PROJECT, name)
    subscriber.create_subscription(request={"name": path, "topic": topic, **settings})
    return path


def receive(subscription, count, answer=lambda m: m.ack()):
    """Returns the next messages that a streaming pull gets, in order."""
    got = queue.Queue()

    def callback(message):
        answer(message)
        got.put(message)

    stream = subscriber.subscribe(subscription, callback=callback)
    try:
        return [got.get(timeout=30) for _ in range(count)]
    finally:
        stream.cancel()
        stream.result(timeout=30)


def refused(kind, call):
    try:
        call()
    except kind as e:
        return str(e)
    raise AssertionError(f"expected {kind}")


def streaming():
    t = topic("py-stream")
    s = subscribe(t, "py-stream")
    futures = [publisher.publish(t, b"%d" % i, n=str(i)) for i in range(1000)]
    ids = {f.result(30) for f in futures}
    assert len(ids) == 1000
    got = {m.message_id: m for m in receive(s, 1000)}
    assert set(got) == ids
    assert all(m.data.decode() == m.attributes["n"] for m in got.values())


def order():
    t = topic("py-order")
    s = subscribe(t, "py-order", enable_message_ordering=True)
    for i in range(300):
        publisher.publish(t, b"%d" % i, ordering_key=f"k{i % 3}")
    by_key = {}
    for m in receive(s, 300):
        by_key.setdefault(m.ordering_key, []).append(int(m.data))
    assert len(by_key) == 3 and all(v == sorted(v) for v in by_key.values()), by_key


def dead_letters():
    t, dead = topic("py-work"), topic("py-dead")
    policy = types.DeadLetterPolicy(dead_letter_topic=dead, max_delivery_attempts=5)
    s, graves = subscribe(t, "py-work", dead_letter_policy=policy), subscribe(dead, "py-dead")
    publisher.publish(t, b"cursed", colour="red").result(30)
    tries = receive(s, 5, lambda m: m.nack())
    assert [m.delivery_attempt for m in tries] == [1, 2, 3, 4, 5]
    (m,) = receive(graves, 1)
    assert m.data == b"cursed" and m.attributes["colour"] == "red", m
    assert m.attributes["CloudPubSubDeadLetterSourceDeliveryCount"] == "5", m
    assert m.attributes["CloudPubSubDeadLetterSourceSubscription"] == "py-work", m


def seek():
    t = topic("py-seek")
    s = subscribe(t, "py-seek")
    publisher.publish(t, b"before").result(30)
    assert receive(s, 1)[0].data == b"before"
    time.sleep(0.01)  # times are in milliseconds
    noon = datetime.datetime.now(datetime.timezone.utc)
    publisher.publish(t, b"after").result(30)
    snapshot = subscriber.snapshot_path(PROJECT, "py-snapshot")
    subscriber.create_snapshot(request={"name": snapshot, "subscription": s})
    assert receive(s, 1)[0].data == b"after"
    for target in {"time": noon}, {"snapshot": snapshot}:
        subscriber.seek(request={"subscription": s, **target})
        assert receive(s, 1)[0].data == b"after", target
        left = subscriber.pull(request={"subscription": s, "max_messages": 10, "return_immediately": True})
        assert not left.received_messages, left
    subscriber.delete_snapshot(request={"snapshot": snapshot})
    refused(exceptions.NotFound, lambda: subscriber.seek(request={"subscription": s, "snapshot": snapshot}))


def filters():
    t = topic("py-filter")
    s = subscribe(t, "py-filter", filter='attributes.colour = "red" AND NOT attributes:old')
    for attributes in {"colour": "blue"}, {"colour": "red", "old": "yes"}, {"colour": "red"}:
        publisher.publish(t, b"x", **attributes).result(30)
    assert receive(s, 1)[0].attributes == {"colour": "red"}
    refused(exceptions.InvalidArgument, lambda: subscribe(t, "py-bad-filter", filter="colour ="))


def unlimited():
    """Returns a client with the limits that it has without PUBSUB_EMULATOR_HOST."""
    options = [("grpc.max_receive_message_length", -1), ("grpc.max_metadata_size", 4 << 20)]
    channel = grpc.insecure_channel(os.environ["PUBSUB_EMULATOR_HOST"], options=options)
    return SubscriberGrpcTransport(channel=channel)


def large_message():
    """A message over the client's limit of 4 MiB does not block the others, and travels alone."""
    t = topic("py-large")
    streamed = [subscribe(t, f"py-large-{once}", enable_exactly_once_delivery=once) for once in (False, True)]
    pulled = subscribe(t, "py-large-pull")
    small = [b"%d" % i for i in range(10)]
    for data in small[:5] + [bytes(5_000_000)] + small[5:]:
        publisher.publish(t, data, ordering_key="one partition").result(30)
    for s in streamed:
        got, seen = queue.Queue(), set()
        stream = subscriber.subscribe(s, callback=lambda m, got=got: (m.ack(), got.put(m.data)))
        while seen != set(small):
            seen.add(got.get(timeout=30))
        stream.cancel()
    pull, request = unlimited().pull, types.PullRequest(subscription=pulled, max_messages=100)
    sizes = [[len(m.message.data) for m in pull(request).received_messages] for _ in range(3)]
    assert sizes == [[1] * 5, [5_000_000], [1] * 5], sizes


def late_acks():
    """The failure of 1,000 exactly-once acks lists all of them, or none if the client could not read the list."""
    t = topic("py-late")
    s = subscribe(t, "py-late", enable_exactly_once_delivery=True, ack_deadline_seconds=60)
    for f in [publisher.publish(t, b"x") for _ in range(1000)]:
        f.result(30)

    def pull_all():
        ids = []
        while len(ids) < 1000:
            ids += [m.ack_id for m in subscriber.pull(subscription=s, max_messages=1000).received_messages]
        return ids

    late = pull_all()
    subscriber.modify_ack_deadline(subscription=s, ack_ids=late, ack_deadline_seconds=1)
    current = pull_all()
    limited = subscriber.transport
    for transport, ids, want in (limited, late, []), (limited, late[:20], late[:20]), (unlimited(), late, late):
        for call, request in (
            (transport.acknowledge, types.AcknowledgeRequest(subscription=s, ack_ids=ids)),
            (transport.modify_ack_deadline, types.ModifyAckDeadlineRequest(subscription=s, ack_ids=ids)),
        ):
            error = call.future(request).exception()
            assert error.code() == grpc.StatusCode.FAILED_PRECONDITION, error
            assert rpc_status.from_call(error), "the streaming client takes an error without details for success"
            assert set(exceptions.from_grpc_error(error).metadata or []) == set(want), error
    subscriber.acknowledge(subscription=s, ack_ids=current)


def errors():
    t = publisher.topic_path(PROJECT, "py-stream")
    refused(exceptions.AlreadyExists, lambda: publisher.create_topic(request={"name": t}))
    refused(exceptions.AlreadyExists, lambda: subscribe(t, "py-stream"))
    refused(exceptions.NotFound, lambda: publisher.get_topic(request={"topic": t + "x"}))
    refused(exceptions.NotFound, lambda: publisher.publish(t + "x", b"x").result(30))
    refused(exceptions.InvalidArgument, lambda: publisher.create_topic(request={"name": "orders"}))


for test in streaming, order, dead_letters, seek, filters, large_message, late_acks, errors:
    began = time.time()
    test()
    print(f"{test.__name__}: ok, {time.time() - began:.1f} s")
