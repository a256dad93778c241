"""Shows what a Paho application observes at one of the listed differences from Mosquitto."""

import queue
import socket
import sys

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

HOST, PORT = sys.argv[1].split(":")
TOPIC = CASE = sys.argv[2]
CERTIFICATES = sys.argv[3] if len(sys.argv) > 3 else None
TIMEOUT = 60


def properties(packet, **values):
    result = Properties(packet)
    for name, value in values.items():
        setattr(result, name, value)
    return result


def equal(got, want):
    assert got == want, f"got {got}, want {want}"


def log_in(client, user):
    folder = f"{CERTIFICATES}/client-{user}"
    client.tls_set(f"{folder}/ca.crt", f"{folder}/tls.crt", f"{folder}/tls.key")


class Device:
    """A client of version 5 whose calls wait for their answers."""

    def __init__(self, name, manual=False, will=None, delay=0, expiry=600, user=None, **connect):
        self.answers, self.messages = queue.Queue(), queue.Queue()
        self.client = c = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, CASE + name, protocol=mqtt.MQTTv5,
                                      manual_ack=manual, reconnect_on_failure=False)
        c.on_connect = c.on_publish = c.on_subscribe = c.on_unsubscribe = c.on_disconnect = (
            lambda _c, _u, _id, reason, _p: self.answers.put(reason))
        c.on_message = lambda _c, _u, message: self.messages.put(message)
        if user:
            log_in(c, user)
        if will:
            c.will_set(TOPIC, will, 1, properties=properties(PacketTypes.WILLMESSAGE, WillDelayInterval=delay))
        c.connect(HOST, int(PORT), clean_start=False,
                  properties=properties(PacketTypes.CONNECT, SessionExpiryInterval=expiry, **connect))
        c.loop_start()
        self.connack = self.answer()

    def answer(self):
        return self.answers.get(timeout=TIMEOUT)

    def subscribe(self, topic_filter=TOPIC, want="Granted QoS 1", **values):
        self.client.subscribe(topic_filter, 1, properties=properties(PacketTypes.SUBSCRIBE, **values))
        equal(self.answer(), [want])
        return self

    def publish(self, *payloads, topic=TOPIC, qos=1, retain=False, want="Success"):
        for payload in payloads:
            self.client.publish(topic, payload, qos, retain)
        for _ in payloads:
            equal(self.answer(), want)
        return self

    def receive(self, *payloads):
        messages = [self.messages.get(timeout=TIMEOUT) for _ in payloads]
        equal(tuple(m.payload.decode() for m in messages), payloads)
        return messages[-1]

    def drop(self):
        self.client.socket().shutdown(socket.SHUT_WR)
        self.answer()


def no_subscribers():
    Device("p").publish("unread", want="Success")


def overlap():
    """The one copy reaches the callback of each filter."""
    a = Device("a").subscribe(TOPIC, SubscriptionIdentifier=1).subscribe(TOPIC + "/#", SubscriptionIdentifier=2)
    for topic_filter in TOPIC, TOPIC + "/#":
        a.client.message_callback_add(topic_filter, a.client.on_message)
    Device("p").publish("1", "2")
    equal(sorted(a.receive("1", "1", "2", "2").properties.SubscriptionIdentifier), [1, 2])


def shared():
    a = Device("a", manual=True).subscribe("$share/g/" + TOPIC)
    p = Device("p").publish("unacknowledged")
    a.receive("unacknowledged")
    b = Device("b").subscribe("$share/g/" + TOPIC)
    a.drop()
    b.receive("unacknowledged")
    p.publish("1", "2")
    b.receive("1", "2")


def long_backlog():
    Device("a").subscribe().drop()
    payloads = [str(n) for n in range(1100)]
    Device("p").publish(*payloads)
    Device("a").receive(*payloads)


def unsubscribed_backlog():
    """Only the unsent messages of the removed subscription are dropped."""
    a = Device("a", manual=True, ReceiveMaximum=1).subscribe().subscribe(TOPIC + "/other")
    Device("p").publish("sent", "unsent").publish("other", topic=TOPIC + "/other")
    a.receive("sent")
    a.client.unsubscribe(TOPIC)
    equal(a.answer(), ["Success"])
    a.drop()
    Device("a").receive("sent", "other")


def unsent_retained():
    p = Device("p")
    payloads = [f"{n:02}" for n in range(50)]
    for payload in payloads:
        p.publish(payload, topic=f"{TOPIC}/{payload}", retain=True)
    a = Device("a", manual=True, ReceiveMaximum=1).subscribe(TOPIC + "/+")
    a.receive("00")
    a.drop()
    resumed = Device("a")
    assert resumed.receive(*payloads).dup
    resumed.subscribe(TOPIC + "/+").receive(*payloads)


def full_window():
    """A message with QoS 0 is delayed, and not lost."""
    a = Device("a", manual=True, ReceiveMaximum=1).subscribe()
    Device("p").publish("1", "2").publish("3", qos=0).publish("4")
    a.client.ack(a.receive("1").mid, 1)
    a.receive("2", "3")


def will_at_takeover():
    """A device that announces each connection ends up online."""
    watcher = Device("w").subscribe()
    Device("a", will="offline").publish("online")
    Device("a", will="offline").publish("online")
    watcher.receive("online", "offline", "online")


def will_delay():
    watcher = Device("w").subscribe()
    Device("a", will="without a session", delay=600, expiry=0).drop()
    watcher.receive("without a session")
    Device("b", will="with a session", delay=600).drop()
    Device("b").publish("back")
    watcher.receive("back")


def large_message():
    """The publisher learns of the refusal, and stays connected."""
    Device("p").publish("x" * (5 << 20), want="Implementation specific error").publish("x" * 4_000_000)


def long_names():
    equal(Device("x" * 257).connack, "Client identifier not valid")
    equal(Device("a", will="x" * 65535).connack, "Implementation specific error")
    Device("a").subscribe("x" * 1025, want="Implementation specific error").subscribe("x" * 1024)


def denied_message():
    """A client of version 3.1.1 gets no acknowledgement, also when it repeats the message."""
    watcher = Device("w", user="admin").subscribe("#")
    for qos in 1, 2:
        events = queue.Queue()
        c = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, f"{CASE}{qos}", False, events, mqtt.MQTTv311)
        c.on_connect = lambda _c, seen, _f, reason, _p: seen.put(reason)
        c.on_disconnect = lambda _c, seen, *_: seen.put("closed")
        log_in(c, "ada")
        c.connect(HOST, int(PORT))
        c.loop_start()
        equal(events.get(timeout=TIMEOUT), "Success")
        c.publish("denied", "dropped", 0)
        c.publish("allowed/a", "stored", 1).wait_for_publish(TIMEOUT)
        assert events.empty()
        denied = c.publish("denied", "refused", qos)
        equal([events.get(timeout=TIMEOUT) for _ in range(3)], ["closed", "Success", "closed"])
        assert not denied.is_published()
        c.disconnect()
    Device("p", user="ada").publish("refused", topic="denied", want="Not authorized").publish("last", topic="allowed/a")
    watcher.receive("stored", "stored", "last")


def wide_filter():
    """The client learns of the refusal, and can subscribe to a narrower filter."""
    a = Device("a", user="ada").subscribe("#", want="Not authorized").subscribe("allowed/#")
    Device("p", user="admin").publish("hidden", topic="denied").publish("visible", topic="allowed/a")
    a.receive("visible")


def user_without_acls():
    equal(Device("a", user="bob").connack, "Not authorized")


globals()[CASE]()
